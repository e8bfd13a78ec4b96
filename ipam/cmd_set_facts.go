package ipam

import "fmt"

// SetFacts replaces what a member says of the ways to it. It is refused with ErrInvalid
// when another member has the tunnel's key: packets for one would go to the other.
type SetFacts struct{ Facts }

func (c SetFacts) apply(t *tx) Result {
	if err := c.validate(); err != nil {
		return Result{Err: fmt.Errorf("%w: %w", ErrInvalid, err)}
	}
	if _, err := t.member(c.Node); err != nil {
		return Result{Err: err}
	}
	for id, f := range t.State.facts.all() {
		if id != c.Node && f.Key == c.Key && c.Key != [32]byte{} {
			return Result{Err: fmt.Errorf("%w: %s has this tunnel key: was the disk of one machine copied to the other?", ErrInvalid, id.Short())}
		}
	}
	if name := t.clientWith(c.Key); name != "" {
		return Result{Err: fmt.Errorf("%w: client %s has this tunnel key", ErrInvalid, name)}
	}
	if old, _ := t.State.facts.get(c.Node); old != c.Facts {
		t.putFacts(c.Facts)
	}
	return Result{}
}
