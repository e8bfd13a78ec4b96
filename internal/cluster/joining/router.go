package joining

import (
	"context"
	"crypto/sha256"
	"fmt"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/ipam"
)

// joinAsRouter joins the cluster as an infrastructure router. A router may join repeatedly, because it has no state to
// lose.
func (j *Joiner) joinAsRouter(ctx context.Context, token pki.Token, s api.JoinSpec) (api.Joined, error) {
	tls, err := j.self.OpenTLS()
	if err != nil {
		return api.Joined{}, err
	}
	request := tls.Repeat
	if tls == j.self.Certificates() { // The router has joined before and is running.
		request = tls.Request
	}
	answer, err := j.requestJoin(ctx, tls, request, token, s, nil)
	if api.CodeOf(err) == api.CodeDenied && j.self.HasCluster() {
		// The command may be a repetition with a spent token. A router that is still a member needs no token.
		if joined, err := j.addCandidate(ctx, token.Cluster, s); err == nil {
			return joined, nil
		}
	}
	if err != nil {
		return api.Joined{}, err
	}
	known := peerapi.Subnets{Network: answer.NetworkPrefix}
	for _, m := range answer.Members {
		if m.Role == api.RoleServer {
			known.Servers = append(known.Servers, m)
		}
	}
	if err := atomicfile.WriteJSON(j.self.RouterPath(), known); err != nil {
		return api.Joined{}, fmt.Errorf("join: %w", err)
	}
	j.log.Info("joined as a router", "cluster", answer.Cluster)
	if !j.self.HasCluster() {
		close(j.self.Initialized)
	}
	joined := j.joined(answer, s.Address)
	joined.Warnings = append(joined.Warnings, closedToLANsWarning)
	return joined, nil
}

// closedToLANsWarning tells the operator of a new router that routes alone do not open a network.
const closedToLANsWarning = "other machines of your LANs reach no container of a network with --allow-from none, the default; " +
	"to open a network to private addresses, on a control node: stellar network set default --allow-from private"

// admitRouter registers a router and signs its certificate. It must be called on the leader.
func (a *Admitter) admitRouter(ctx context.Context, r peerapi.JoinRequest, key [32]byte, now time.Time) (answer peerapi.JoinAnswer, err error) {
	if r.Replace != "" {
		return answer, api.Errorf(api.CodeInvalid, "a router cannot replace a node").WithHint("omit --replace")
	}
	ca, err := a.caKey(ctx)
	if err != nil {
		return answer, api.Errorf(api.CodeNoLeader, "sign: %w", err).WithHint("try again")
	}
	a.enrolling.Lock()
	defer a.enrolling.Unlock()
	command := ipam.JoinRouter{
		RegisterNode: ipam.RegisterNode{Node: r.Node, Name: r.Name, MachineID: r.MachineID, Address: r.Address, Version: ipam.Version(r.Version), Mode: r.Mode},
		TokenID:      r.TokenID, SecretHash: sha256.Sum256(r.Secret[:]), KeyHash: key, Now: now.Unix(),
	}
	var known, again bool
	a.member.Store.View(func(s *ipam.State) { known, again, err = command.Judge(s) })
	if err != nil {
		return answer, err
	}
	if known && !again && !a.provesKey(r) {
		return answer, api.Errorf(api.CodeDenied, "%s is already a member, and the joining machine does not have that member's key", r.Name).
			WithHint("on a control node: `stellar node rm " + r.Name + "`, then join again")
	}
	der, err := ca.Sign(r.CSR, pki.Identity{Cluster: ca.Cluster(), Node: r.Node, Name: r.Name, Role: ipam.RoleRouter}, now, pki.LeafLife)
	if err != nil {
		return answer, api.Errorf(api.CodeInvalid, "sign: %w", err)
	}
	if !again {
		if _, err := a.member.ProposeOnce(ctx, command); err != nil {
			return answer, err
		}
	}
	return a.answerTo(admission{command: ipam.JoinNode{RegisterNode: ipam.RegisterNode{Role: ipam.RoleRouter}}}, ca, der), nil
}
