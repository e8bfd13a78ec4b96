package ipam

import "fmt"

// JoinRouter makes an infrastructure router a member, and uses the token up. A router has
// neither a subnet nor a part in Raft; its role is RoleRouter whatever the token's is.
//
// The same router with the same token and key again changes nothing. One that comes with a
// fresh token is brought up to date. It is refused with what RegisterNode is refused with and
// ErrTokenInvalid, ErrTokenRevoked, ErrTokenExpired, ErrTokenUsed; with ErrNodeExists when the
// member is no router.
type JoinRouter struct {
	RegisterNode
	TokenID    string
	SecretHash [32]byte // as of JoinNode
	KeyHash    [32]byte
	Now        int64
}

func (c JoinRouter) apply(t *tx) Result {
	token, old, known, again, err := c.plan(t)
	if err != nil || again {
		return Result{Err: err}
	}
	c.Role = RoleRouter
	if err := c.register(t, old, known); err != nil {
		return Result{Err: err}
	}
	if !token.Used() {
		token.UsedBy, token.KeyHash = c.Node, c.KeyHash
		t.putToken(token)
	}
	return Result{}
}

// Judge says with what the command would be refused if s were to apply it now, and changes
// nothing. known: the router is a member; again: by this very request.
func (c JoinRouter) Judge(s *State) (known, again bool, err error) {
	_, _, known, again, err = c.plan(&tx{State: s})
	return known, again, err
}

func (c JoinRouter) plan(t *tx) (token Token, old Node, known, again bool, err error) {
	switch {
	case c.KeyHash == [32]byte{} || c.SecretHash == [32]byte{} || c.Now <= 0:
		err = fmt.Errorf("%w: join without a key, a secret or a time", ErrInvalid)
	case c.Role != 0:
		err = fmt.Errorf("%w: a router cannot have another role", ErrInvalid)
	case t.cluster.ID == "":
		err = ErrNotInitialized
	default:
		err = c.validate()
	}
	if err != nil {
		return token, old, false, false, err
	}
	token, _ = t.tokens.get(c.TokenID) // the zero token admits nobody
	if again, err = t.admit(token, c.SecretHash, c.KeyHash, c.Node, c.Now); err != nil {
		return token, old, false, false, err
	}
	old, known, err = c.lookup(t, "")
	if err == nil && known && old.Role != RoleRouter {
		err = fmt.Errorf("%s is a node that has a subnet: %w", c.Name, ErrNodeExists)
	}
	return token, old, known, again && known, err
}
