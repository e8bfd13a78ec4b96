package ipam

import "fmt"

// AllowNetwork adds a grant. The same one again changes nothing.
type AllowNetwork struct{ Grant }

func (c AllowNetwork) apply(t *tx) Result {
	if err := t.judgeGrant(c.Grant); err != nil {
		return Result{Err: err}
	}
	if _, there := t.grants.get(c.Grant); !there {
		t.grants.set(c.Grant, struct{}{})
		t.changed(grantObject(c.Grant))
		t.revisions.delete(object{kindReclaimed, c.From})
		t.revisions.delete(object{kindReclaimed, c.To})
		t.touch(t.Access(c.From))
		t.touch(t.Access(c.To))
	}
	return Result{}
}

// DenyNetwork ends the grant and all that let through a part of it. None of them there
// changes nothing.
type DenyNetwork struct{ Grant }

func (c DenyNetwork) apply(t *tx) Result {
	if err := t.judgeGrant(c.Grant); err != nil {
		return Result{Err: err}
	}
	var ended []Grant
	for g := range t.grants.all() {
		if c.Covers(g) {
			ended = append(ended, g)
		}
	}
	for _, g := range ended {
		t.removeGrant(g, t.now())
	}
	return Result{}
}

func (t *tx) judgeGrant(g Grant) error {
	if err := g.validate(); err != nil {
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	for _, name := range [...]string{g.From, g.To} {
		if _, err := t.inNetwork(name); err != nil {
			return err
		}
	}
	return nil
}

func (t *tx) removeGrant(g Grant, at Revision) {
	t.grants.delete(g)
	t.setTombstone(grantObject(g), at)
	t.touch(t.Access(g.From))
	t.touch(t.Access(g.To))
}
