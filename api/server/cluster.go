package server

import (
	"cmp"
	"context"
	"net"
	"slices"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/wire"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

const (
	// minTTL and maxTTL bound the life of a token: it must be possible to carry it
	// to another machine, and it must not lie about for ever.
	minTTL = time.Second
	maxTTL = 30 * 24 * time.Hour
	// maxToken bounds what is taken for a token.
	maxToken = 1 << 10
	// maxName bounds the name of a node.
	maxName = 253
)

type clusterHandler struct{ *Server }

func (h clusterHandler) Join(ctx context.Context, m *stellarv1.ClusterJoinRequest) (*stellarv1.ClusterJoinResponse, error) {
	s := wire.ToJoinSpec(m)
	if err := checkJoin(s); err != nil {
		return nil, err
	}
	j, err := h.backend.JoinCluster(ctx, s)
	if err != nil {
		return nil, err
	}
	if j.Changed {
		h.audit(ctx, "joined a cluster on request", "cluster", j.Cluster, "address", s.Address, "subnet", j.Subnet, "role", j.Role, "replace", s.Replace)
	}
	return wire.FromJoined(j), nil
}

// checkJoin refuses what cannot be right; no error repeats the token.
func checkJoin(s api.JoinSpec) error {
	host, port, err := net.SplitHostPort(s.Address)
	hasHostAndPort := err == nil && host != "" && port != ""
	isAddress := hasHostAndPort && len(s.Address) <= maxName+8
	byConfiguration := s.Address == "" && s.Token == ""
	switch {
	case !isAddress && !byConfiguration:
		return api.Errorf(api.CodeInvalid, "%s is not HOST:PORT", quoted(s.Address))
	case len(s.Token) > maxToken:
		return api.Errorf(api.CodeInvalid, "token is too long: %d bytes", len(s.Token))
	case len(s.Replace) > maxName:
		return api.Errorf(api.CodeInvalid, "the name of the node to replace is too long: %d bytes (maximum %d)", len(s.Replace), maxName)
	}
	return nil
}

func (h clusterHandler) Leave(ctx context.Context, m *stellarv1.ClusterLeaveRequest) (*stellarv1.ClusterLeaveResponse, error) {
	r, err := h.backend.LeaveCluster(ctx, m.GetForce())
	if err != nil {
		return nil, err
	}
	h.audit(ctx, "left the cluster on request", "force", m.GetForce(), "subnet", r.Subnet, "subnet_state", r.SubnetState)
	return &stellarv1.ClusterLeaveResponse{Removal: wire.FromRemoval(r)}, nil
}

func (h clusterHandler) CreateToken(ctx context.Context, m *stellarv1.ClusterCreateTokenRequest) (*stellarv1.ClusterCreateTokenResponse, error) {
	s := wire.ToTokenSpec(m)
	if s.Role != api.RoleServer && s.Role != api.RoleNode {
		return nil, api.Errorf(api.CodeInvalid, "role %s is neither server nor node", quoted(s.Role))
	}
	if s.TTL < minTTL || s.TTL > maxTTL {
		return nil, api.Errorf(api.CodeInvalid, "invalid token lifetime %s: must be between %s and %s", s.TTL, minTTL, maxTTL)
	}
	if s.Replace != "" {
		n, err := nodesHandler(h).resolve(ctx, s.Replace)
		if err != nil {
			return nil, err
		}
		s.Replace = n.ID
	}
	t, err := h.backend.CreateToken(ctx, s)
	if err != nil {
		return nil, err
	}
	h.audit(ctx, "token created on request", "token", t.ID, "role", t.Role, "expires", t.Expires, "replaces", t.Replaces)
	return wire.FromNewToken(t), nil
}

func (h clusterHandler) ListTokens(ctx context.Context, _ *stellarv1.ClusterListTokensRequest) (*stellarv1.ClusterListTokensResponse, error) {
	all, err := h.backend.Tokens(ctx)
	all = slices.SortedFunc(slices.Values(all), func(a, b api.Token) int {
		return cmp.Or(a.Expires.Compare(b.Expires), cmp.Compare(a.ID, b.ID))
	})
	return &stellarv1.ClusterListTokensResponse{Tokens: wire.Each(all, wire.FromToken)}, err
}

func (h clusterHandler) RevokeToken(ctx context.Context, m *stellarv1.ClusterRevokeTokenRequest) (*stellarv1.ClusterRevokeTokenResponse, error) {
	if len(m.GetId()) == 0 || len(m.GetId()) > maxTokenID {
		return nil, api.Errorf(api.CodeInvalid, "invalid token ID").WithHint("`stellar cluster token ls` shows the IDs")
	}
	t, err := h.backend.RevokeToken(ctx, m.GetId())
	if err != nil {
		return nil, err
	}
	h.audit(ctx, "token revoked on request", "token", t.ID)
	return &stellarv1.ClusterRevokeTokenResponse{Token: wire.FromToken(t)}, nil
}

// maxTokenID is shorter than any token: one that was pasted in place of its id
// must not end up in a log.
const maxTokenID = 16

func (h clusterHandler) EndReclaim(ctx context.Context, _ *stellarv1.ClusterEndReclaimRequest) (*stellarv1.ClusterEndReclaimResponse, error) {
	g, err := h.backend.EndReclaim(ctx)
	if err != nil {
		return nil, err
	}
	h.audit(ctx, "re-claim ended on request", "generation", g)
	return &stellarv1.ClusterEndReclaimResponse{Generation: g}, nil
}
