package ipam

import (
	"errors"
	"fmt"
)

// Revocation records that a credential, grant or port was removed before a recovery, or that a network got an exit.
// Exactly one of Client, Grant, Port, Exit, Token and Member is set.
type Revocation struct {
	At     Revision   `json:"at"`
	Client [32]byte   `json:"client,omitzero"` // public key of a removed client
	Grant  Grant      `json:"grant,omitzero"`  // a removed grant
	Port   ListenPort `json:"port,omitzero"`   // the ports of a removed PortForward
	Exit   Exit       `json:"exit,omitzero"`   // an exit that was set
	Token  string     `json:"token,omitempty"` // ID of a revoked or used join token
	Member NodeID     `json:"member,omitempty"`
	Name   string     `json:"name,omitempty"` // the name of the removed Member
}

func (r Revocation) validate() error {
	var one Revocation
	switch {
	case r.Client != [32]byte{}:
		one.Client = r.Client
	case r.Grant.validate() == nil:
		one.Grant = r.Grant
	case r.Port.validate() == nil:
		one.Port = r.Port
	case r.Exit.validate() == nil:
		one.Exit = r.Exit
	case validTokenID(r.Token):
		one.Token = r.Token
	case r.Member.Valid() && validNodeName(r.Name):
		one.Member, one.Name = r.Member, r.Name
	}
	if named := one != (Revocation{}); named && r.At.Generation != 0 {
		one.At = r.At
		if one == r {
			return nil
		}
	}
	return fmt.Errorf("%w: a revocation names one client, grant, port, exit, token or member, and a revision", ErrInvalid)
}

// ReportRevoked repeats a removal that a recovery has undone. Recovering from an old state can bring back a client,
// grant, port, join token or member. A node that remembers the removal reports it with this command, which never grants
// access.
//
// A client, grant or port is kept if it is newer than the reported removal. Likewise, a reported exit does not
// replace a newer one.
//
// If the command removes a member, that member's subnets are quarantined. A node cannot report its own removal, and
// only a server can report the removal of a server.
//
// Reports are accepted only in the phase that follows a recovery (see Cluster.Reclaim). At other times the command
// fails with ErrStaleGeneration.
type ReportRevoked struct {
	Node NodeID
	Revocation
}

// changesState reports whether applying c would have any effect on s.
func (c ReportRevoked) changesState(s *State) bool {
	switch {
	case c.Token != "":
		k, known := s.tokens.get(c.Token)
		return known && !k.Revoked && !k.Used()
	case c.Port != ListenPort{}:
		return s.Setting(c.Port.key()) != "" && c.At.after(s.revision(object{kindSetting, c.Port.key()}))
	case c.Exit != Exit{}:
		return s.lostExit(c.Exit, c.At)
	case c.Member != "":
		reporter, _ := s.nodes.get(c.Node)
		m, _ := s.nodes.get(c.Member)
		roleSuffices := m.Role != RoleServer || reporter.Role == RoleServer
		return !m.Removed && c.Member != c.Node && roleSuffices
	case c.Client != [32]byte{}:
		return c.At.after(s.age(clientObject(c.Client), s.clientWith(c.Client) != ""))
	}
	_, granted := s.grants.get(c.Grant)
	return c.At.after(s.age(grantObject(c.Grant), granted))
}

func (c ReportRevoked) apply(t *tx) Result {
	if err := c.validate(); err != nil {
		return Result{Err: err}
	}
	if _, err := t.reporter(c.Node, c.At); err != nil || !c.changesState(t.State) {
		return Result{Err: err}
	}
	switch {
	case c.Token != "":
		return RevokeToken{c.Token}.apply(t)
	case c.Member != "":
		if _, known := t.nodes.get(c.Member); known {
			return RemoveNode{Node: c.Member, Force: true}.apply(t)
		}
		t.putNode(Node{ID: c.Member, Name: c.Name, Removed: true, Joined: t.index})
	case c.Port != ListenPort{}:
		return RemovePortForward{c.Port}.apply(t)
	case c.Exit != Exit{}:
		t.reclaimExit(c.Exit, c.At)
	case c.Client != [32]byte{}:
		t.removeClient(t.clientWith(c.Client))
		t.setTombstone(clientObject(c.Client), c.At)
	default:
		if _, granted := t.grants.get(c.Grant); granted {
			t.removeGrant(c.Grant, c.At)
		}
		t.setTombstone(grantObject(c.Grant), c.At)
	}
	return Result{}
}

func (c ReportRevoked) checkSizes() error {
	return errors.Join(checkNodeSize(c.Node), c.Grant.checkSizes(), checkSize("token id", c.Token, maxID), checkNodeSize(c.Member),
		checkSize("node name", c.Name, maxName), checkSize("node name", c.Port.Node, maxName),
		checkNetworkSize(c.Exit.Network), checkSize("node name", c.Exit.Node, maxName))
}

func (c ReportRevoked) growth(s *State) []growth {
	if _, known := s.nodes.get(c.Member); known || c.Member == "" {
		return []growth{c.Exit.growth(s)}
	}
	return []growth{{incarnationLimit, 1}}
}
