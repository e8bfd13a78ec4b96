package ipam

import (
	"fmt"

	"stellar.io/stellar/ipam/ipampb"
)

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

func (c AllowNetwork) pb() (*ipampb.Command, error) {
	return &ipampb.Command{Kind: &ipampb.Command_AllowNetwork{AllowNetwork: &ipampb.AllowNetwork{Grant: grantToPB(c.Grant)}}}, nil
}

func (c DenyNetwork) pb() (*ipampb.Command, error) {
	return &ipampb.Command{Kind: &ipampb.Command_DenyNetwork{DenyNetwork: &ipampb.DenyNetwork{Grant: grantToPB(c.Grant)}}}, nil
}

func grantToPB(g Grant) *ipampb.Grant {
	return &ipampb.Grant{From: g.From, To: g.To, Protocol: uint32(g.Protocol), Port: uint32(g.Port)}
}

// grantFromPB returns the zero Grant, which is refused, for numbers that are too large.
func grantFromPB(m *ipampb.Grant) Grant {
	if m.GetProtocol() > 1<<8-1 || m.GetPort() > 1<<16-1 {
		return Grant{}
	}
	return Grant{From: m.GetFrom(), To: m.GetTo(), Protocol: uint8(m.GetProtocol()), Port: uint16(m.GetPort())}
}
