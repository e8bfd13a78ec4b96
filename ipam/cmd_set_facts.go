package ipam

import (
	"fmt"

	"stellar.io/stellar/ipam/ipampb"
)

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

func (c SetFacts) pb() (*ipampb.Command, error) {
	return &ipampb.Command{Kind: &ipampb.Command_SetFacts{SetFacts: &ipampb.SetFacts{
		Node: string(c.Node), Lan: c.LAN, Link: c.Link.AsSlice(), Key: keyToPB(c.Key), Port: uint32(c.Port), Hidden: c.Hidden, NoIpv6: c.NoIPv6,
		UnreachedFrom: c.UnreachedFrom.IDs(),
	}}}, nil
}

func keyToPB(k [32]byte) []byte {
	if k == [32]byte{} {
		return nil
	}
	return k[:]
}

func setFactsFromPB(m *ipampb.SetFacts) Command {
	f := Facts{Node: NodeID(m.GetNode()), LAN: m.GetLan(), Link: addrFromPB(m.GetLink()), Port: uint16(m.GetPort()), Hidden: m.GetHidden(), NoIPv6: m.GetNoIpv6()}
	f.UnreachedFrom = LANsOf(m.GetUnreachedFrom()...)
	copy(f.Key[:], m.GetKey())
	if m.GetPort() > 1<<16-1 || len(m.GetKey()) != len(f.Key) {
		f.Key, f.Port = [32]byte{}, 0
	}
	return SetFacts{f}
}
