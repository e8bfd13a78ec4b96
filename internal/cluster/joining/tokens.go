package joining

import (
	"context"
	"slices"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/ipam"
)

// Admin answers an operator's requests for join tokens. Ready is called at each request, and
// says what is missing before the node is up.
type Admin struct {
	Ready func() (*membership.Member, error)
}

var _ server.Tokens = Admin{}

// maxTokenLife is the longest --ttl, and a margin for the servers' clocks.
const maxTokenLife = 30*24*time.Hour + pki.Backdate

// CreateToken implements server.Tokens.
func (a Admin) CreateToken(ctx context.Context, s api.TokenSpec) (api.NewToken, error) {
	n, err := a.Ready()
	if err != nil {
		return api.NewToken{}, err
	}
	t, command, err := newToken(n, s)
	if err != nil {
		return api.NewToken{}, err
	}
	if err := n.Propose(ctx, command); err != nil {
		return api.NewToken{}, err
	}
	out := api.NewToken{
		Token:  api.Token{ID: t.ID, Role: t.Role.String(), Expires: t.Expires, State: api.TokenValid},
		Secret: api.Secret(t.String()),
	}
	if s.Replace != "" {
		out.Replaces = n.NameOf(ipam.NodeID(s.Replace))
	}
	return out, nil
}

// CreateToken is like Admin.CreateToken, but also works while the node is starting. It does not retry.
func (a *Admitter) CreateToken(ctx context.Context, s api.TokenSpec) (api.Secret, error) {
	t, command, err := newToken(a.member, s)
	if err != nil {
		return "", err
	}
	if _, err := a.member.ProposeOnce(ctx, command); err != nil {
		return "", err
	}
	return api.Secret(t.String()), nil
}

// newToken returns a token, and the command that makes it valid.
func newToken(n *membership.Member, s api.TokenSpec) (t pki.Token, command ipam.CreateToken, err error) {
	hash, err := n.TLS.CAHash()
	if err != nil {
		return t, command, err
	}
	role := ipam.RoleServer
	if s.Role == api.RoleNode {
		role = ipam.RoleNode
	}
	now := time.Now()
	if t, err = pki.NewToken(n.ClusterID(), hash, role, now.Add(s.TTL)); err != nil {
		return t, command, err
	}
	if s.Replace != "" {
		t.ID = ipam.ReplacingTokenID(ipam.NodeID(s.Replace), t.SecretHash())
	}
	return t, ipam.CreateToken{ID: t.ID, SecretHash: t.SecretHash(), Role: role, Expires: t.Expires.Unix(), Now: now.Unix()}, nil
}

// Tokens implements server.Tokens.
func (a Admin) Tokens(context.Context) ([]api.Token, error) {
	n, err := a.Ready()
	if err != nil {
		return nil, err
	}
	return describeTokens(n, func(ipam.Token) bool { return true }), nil
}

// describeTokens returns the tokens that are wanted.
func describeTokens(n *membership.Member, wanted func(ipam.Token) bool) (out []api.Token) {
	var tokens []ipam.Token
	nodes := map[ipam.NodeID]string{}
	n.Store.View(func(s *ipam.State) {
		tokens = slices.DeleteFunc(slices.Collect(s.Tokens()), func(t ipam.Token) bool { return !wanted(t) })
		for m := range s.Nodes() {
			nodes[m.ID] = m.Name
		}
	})
	for _, t := range tokens { // it takes a hash for each node: nothing waits for that
		out = append(out, describeToken(t, nodes))
	}
	return out
}

func describeToken(t ipam.Token, nodes map[ipam.NodeID]string) api.Token {
	d := api.Token{ID: t.ID, Role: t.Role.String(), Expires: time.Unix(t.Expires, 0).UTC(), State: api.TokenValid}
	switch {
	case t.Used():
		d.Uses, d.State, d.Node = 1, api.TokenUsed, nodes[t.UsedBy]
	case t.Revoked:
		d.State = api.TokenRevoked
	case time.Now().After(d.Expires):
		d.State = api.TokenExpired
	}
	for id, name := range nodes {
		if t.Names(id) {
			d.Replaces = name
		}
	}
	return d
}

// RevokeToken implements server.Tokens.
func (a Admin) RevokeToken(ctx context.Context, id string) (out api.Token, err error) {
	n, err := a.Ready()
	if err != nil {
		return out, err
	}
	if err := n.Propose(ctx, ipam.RevokeToken{ID: id}); err != nil {
		return out, err
	}
	for _, t := range describeTokens(n, func(t ipam.Token) bool { return t.ID == id }) {
		out = t
	}
	return out, nil
}
