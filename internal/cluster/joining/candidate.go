package joining

import (
	"context"
	"errors"
	"fmt"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/ipam"
)

// rememberTyped saves the address that the operator typed in `cluster join`, so that this node can dial the same member
// there later. The address is stored locally and is not replicated.
func (j *Joiner) rememberTyped(member pki.Identity, address string) (changed bool, err error) {
	changed = j.self.Book.Typed(member.Node, address, member.Role == pki.RoleServer)
	return changed, j.self.Book.Save()
}

// addCandidate handles `cluster join` on a node that is already a member. It identifies the member at s.Address and
// remembers that address for it. tokenCluster is the token's cluster ID, or "" if no token was given.
func (j *Joiner) addCandidate(ctx context.Context, tokenCluster string, s api.JoinSpec) (api.Joined, error) {
	tls, err := j.self.OpenTLS()
	if err != nil {
		return api.Joined{}, err
	}
	own, ok := tls.Identity()
	otherCluster := tokenCluster != "" && tokenCluster != own.Cluster
	isMember := ok && !otherCluster && !j.isRemoved()
	if !isMember || s.Replace != "" {
		return api.Joined{}, j.refuseSecondCluster()
	}
	if err := tls.Check(); err != nil {
		return api.Joined{}, api.Errorf(api.CodeConflict, "%w", err).WithHint("join with a fresh token: stellar cluster join " + s.Address + " --token-file FILE")
	}
	port, err := peer.NewCaller(peer.Config{TLS: tls, Logger: j.log})
	if err != nil {
		return api.Joined{}, err
	}
	defer port.Close()
	out := api.Joined{Cluster: own.Cluster, Node: j.id.Name, Role: own.Role.String(), Warnings: []string{}}
	other, err := port.Identify(ctx, s.Address)
	switch {
	case errors.Is(err, ipam.ErrNodeRemoved):
		if !j.self.IsRouter() { // A router joins again without a reset.
			j.self.FenceRemoved() // The command can now reset the node, and join again.
		}
		return api.Joined{}, membership.RemovedRefusal()
	case other.Node == j.id.ID:
		return api.Joined{}, api.Errorf(api.CodeConflict, "%w, and %s is this node's own address", ErrHasCluster.Err, s.Address).
			WithHint("type the command on the machine that is to join")
	case other.Node != "":
		if err != nil {
			out.Warnings = append(out.Warnings, err.Error())
		}
	case errors.Is(err, pki.ErrUntrusted), errors.Is(err, pki.ErrOtherCluster):
		return api.Joined{}, fmt.Errorf("%w, and the node at %s belongs to a different cluster", ErrHasCluster, s.Address)
	default:
		return api.Joined{}, api.Errorf(api.CodeUnreachable, "no member of this node's cluster answers: %w", err)
	}
	if out.Changed, err = j.rememberTyped(other, s.Address); err != nil {
		return api.Joined{}, err
	}
	if out.Changed {
		j.log.Info("added an address of a member", "node", other.Name, "address", s.Address)
		out.Warnings = append(out.Warnings, fmt.Sprintf("this node is a member already; it now dials %s at %s too", other.Name, s.Address))
	}
	if h, ok := j.self.Remembered(); ok {
		out.Network, out.Subnet = h.Network.Prefix, h.Subnet.Prefix
	}
	return out, nil
}
