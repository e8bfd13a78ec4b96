package joining

import (
	"context"
	"crypto/x509"
	"fmt"
	"net/netip"
	"strings"
	"sync/atomic"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/failpoint"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/cluster/candidates"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/internal/linux/hostaddr"
	"stellar.io/stellar/internal/linux/inuse"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// joinClockSkew is the maximum clock error of a joining machine. Certificates need a roughly correct clock.
const joinClockSkew = 10 * time.Minute

// Join makes this node a member of the cluster at s.Address, and returns once the membership is stored on disk. If the
// node is already a member, Join renews an expired certificate, or otherwise records s.Address as another address of a
// peer.
func (j *Joiner) Join(ctx context.Context, s api.JoinSpec) (api.Joined, error) {
	if s.Token == "" {
		if j.self.HasCluster() {
			return j.addCandidate(ctx, "", s)
		}
		return api.Joined{}, api.Errorf(api.CodeInvalid, "no token: pass --token-file FILE, or --token-file - for standard input").
			WithHint("create a token on a control node: `stellar cluster token create`")
	}
	token, err := pki.ParseToken(s.Token.Reveal())
	if err != nil {
		return api.Joined{}, api.Errorf(api.CodeInvalid, "%v", err)
	}
	if j.self.IsRouter() {
		return j.entering(ctx, s.Address, func() (api.Joined, error) { return j.joinAsRouter(ctx, token, s) })
	}
	if j.self.HasCluster() {
		return j.joinAgain(ctx, token, s)
	}
	return j.joinNew(ctx, token, s, netip.AddrPort{})
}

// joinNew is Join on a node without a cluster. For reached, see JoinBySecret.
func (j *Joiner) joinNew(ctx context.Context, token pki.Token, s api.JoinSpec, reached netip.AddrPort) (api.Joined, error) {
	if j.self.Broken() {
		return api.Joined{}, j.self.Lost()
	}
	if err := j.refuseLeftovers(ctx, s.Replace != ""); err != nil {
		return api.Joined{}, err
	}
	server := s.Address
	if reached.IsValid() {
		server = "" // The machine keeps the address at which it was dialled.
	}
	return j.entering(ctx, server, func() (api.Joined, error) { return j.listenAndJoin(ctx, token, s, reached) })
}

// entering calls enter with this node's address set to the one by which it reaches server, which may be empty. If enter
// fails, the node has its former address again.
func (j *Joiner) entering(ctx context.Context, server string, enter func() (api.Joined, error)) (api.Joined, error) {
	var home membership.Home
	if found, _ := candidates.Resolve(ctx, server); len(found) > 0 { // The request reports a name that does not resolve.
		home.Toward = found[0].Addr()
	}
	undo, err := j.self.SettleAddress(home)
	if err != nil {
		return api.Joined{}, err
	}
	j.self.ResolveAdvertised(ctx)
	joined, err := enter()
	if err != nil {
		undo()
	}
	return joined, err
}

// listenAndJoin opens the node-to-node port, asks for admission, and creates the store.
func (j *Joiner) listenAndJoin(ctx context.Context, token pki.Token, s api.JoinSpec, reached netip.AddrPort) (api.Joined, error) {
	at := j.self.ListenAddress()
	if !at.IsValid() {
		return api.Joined{}, j.self.NoAddressError()
	}
	if at.Addr().Is6() && !hostaddr.Outward().IsValid() {
		return api.Joined{}, api.Errorf(api.CodeConflict, "this machine has no routable IPv4 address, which its containers need for egress").
			WithHint("give the machine an IPv4 address (a private one is enough) and a default route; nodes may still reach each other over IPv6")
	}
	// Listen before sending the request, because the leader dials this node as soon as it has admitted it.
	l, err := peer.Listen(ctx, at)
	if err != nil {
		return api.Joined{}, api.Errorf(api.CodeConflict, "%v", err).WithHint(membership.PortTakenHint(at))
	}
	joined := false
	defer func() {
		if !joined {
			_ = l.Close() // the join's error is the one to report
		}
	}()
	if err := j.refuseClosed(ctx, s, at); err != nil {
		return api.Joined{}, err
	}
	tls, err := j.self.OpenTLS()
	if err != nil {
		return api.Joined{}, err
	}
	callback, stop := []byte(nil), func() {}
	if !reached.IsValid() {
		callback, stop = candidates.ServeNonce(l)
	} else if err := j.rememberDialBack(peerapi.JoinAnswer{Reached: reached.String()}, at); err != nil {
		return api.Joined{}, err
	}
	answer, err := j.requestJoin(ctx, tls, tls.Repeat, token, s, callback)
	stop()
	if err != nil {
		return api.Joined{}, err
	}
	if err := failpoint.Err(failpoint.JoinInstalled); err != nil {
		return api.Joined{}, err
	}
	if err := j.rememberDialBack(answer, at); err != nil {
		return api.Joined{}, err
	}
	cfg := j.self.StoreConfig()
	cfg.Address = j.self.RaftAddress()
	if err := initStore(ctx, tls, cfg, answer); err != nil {
		return api.Joined{}, fmt.Errorf("join: %w", err)
	}
	failpoint.Hit(failpoint.JoinStored)
	j.log.Info("joined", "cluster", answer.Cluster, "subnet", answer.Subnet)
	joined = true
	j.self.KeepListener(at, l)
	close(j.self.Initialized)
	return j.joined(answer, s.Address), nil
}

// initStore creates a store for a Raft member or for a follower, depending on the node's certificate.
func initStore(ctx context.Context, tls *pki.Store, cfg raftstore.Config, answer peerapi.JoinAnswer) error {
	if id, ok := tls.Identity(); !ok || id.Raft {
		return raftstore.InitJoin(ctx, cfg)
	}
	servers := map[ipam.NodeID]string{}
	for _, m := range answer.Members {
		if m.Role == api.RoleServer && m.ID != cfg.NodeID {
			servers[m.ID] = peer.RaftAddress(m.ID, m.Address)
		}
	}
	return raftstore.InitFollow(ctx, cfg, servers)
}

// joinAgain handles Join on a node that is already a member. If the node's certificate is expired or not yet valid,
// joinAgain uses the token to obtain a new one. The node keeps its identity, subnet and containers. If the certificate
// is valid, joinAgain only records s.Address as another address of a peer.
func (j *Joiner) joinAgain(ctx context.Context, token pki.Token, s api.JoinSpec) (api.Joined, error) {
	tls := j.self.Certificates()
	if tls == nil || !membership.OutOfDate(tls.Check()) {
		return j.addCandidate(ctx, token.Cluster, s)
	}
	was, _ := tls.Identity()
	if was.Cluster != token.Cluster {
		return api.Joined{}, api.Errorf(api.CodeConflict, "the token is for cluster %s, but this node belongs to cluster %s", token.Cluster, was.Cluster).
			WithHint("to join another cluster, first: " + hint.AsRoot("stellar agent reset").Quoted())
	}
	s.Follow = !was.Raft
	answer, err := j.requestJoin(ctx, tls, tls.Request, token, s, nil)
	if err != nil {
		return api.Joined{}, err
	}
	j.log.Info("joined again, with a new certificate", "cluster", answer.Cluster, "subnet", answer.Subnet)
	return j.joined(answer, s.Address), nil
}

// joined converts the server's answer into the result that is shown to the operator.
func (j *Joiner) joined(answer peerapi.JoinAnswer, server string) api.Joined {
	out := api.Joined{Cluster: answer.Cluster, Node: j.id.Name, Network: answer.NetworkPrefix, Subnet: answer.Subnet, Role: answer.Role, Warnings: []string{}, Changed: true}
	own := j.self.Advertised()
	if answer.Hidden && expectsInbound(own.Addr(), j.self.Config().Advertise, server) {
		out.Warnings = append(out.Warnings, fmt.Sprintf("this node joins as a worker, because the control node cannot connect to %s; check this machine's firewall", own))
	}
	if len(answer.CutOff) > 0 {
		out.Warnings = append(out.Warnings, fmt.Sprintf("these clients connected through the replaced node and are cut off: %s; add each again: stellar client add NAME",
			strings.Join(answer.CutOff, ", ")))
	}
	out.Warnings = append(out.Warnings, project.LostExternalWarnings(answer.LostServices)...)
	for _, r := range answer.Reserved {
		out.Warnings = append(out.Warnings, fmt.Sprintf("%s is used by this host: its subnets will not be allocated", r))
	}
	return out
}

// requestJoin verifies that the server belongs to the token's cluster, sends it the token, and installs the certificate
// that the server returns.
func (j *Joiner) requestJoin(ctx context.Context, tls *pki.Store, request func(pki.Identity) ([]byte, error), token pki.Token, s api.JoinSpec, callback []byte) (peerapi.JoinAnswer, error) {
	mode, implied := j.self.ModeToJoin()
	csr, err := request(j.self.CertIdentity(token.Cluster, token.Role))
	if err != nil {
		return peerapi.JoinAnswer{}, err
	}
	proof, err := j.proofFor(tls, csr)
	if err != nil {
		return peerapi.JoinAnswer{}, err
	}
	if err := failpoint.Err(failpoint.JoinToken); err != nil {
		return peerapi.JoinAnswer{}, err
	}
	var server atomic.Pointer[pki.Identity]
	hc := peer.ReportingJoinClient(token, s.Address, func(id pki.Identity) { server.Store(&id) })
	defer hc.CloseIdleConnections()
	answer, err := j.sendJoin(ctx, peerapi.NewClient(hc, "https://"+s.Address, s.Address), peerapi.JoinRequest{
		TokenID: token.ID, Secret: [16]byte(token.Secret.Bytes()), CSR: csr, Node: j.id.ID, Name: j.id.Name, MachineID: j.id.RegisteredMachine(),
		Address: j.self.Registration().Address, Version: string(j.self.Registration().Version), Mode: mode, ModeImplied: implied,
		HostRanges: hostRanges(j.host, j.log), Replace: s.Replace, Former: j.formerID(), Time: time.Now(), Follow: s.Follow, Router: j.self.IsRouter(),
		Certificate: proof.Certificate, Proof: proof.Signature, Callback: callback,
	})
	if err != nil {
		return answer, j.explainRefusal(err, server.Load())
	}
	if err := failpoint.Err(failpoint.JoinAnswered); err != nil {
		return answer, err
	}
	if _, err := j.rememberTyped(*server.Load(), s.Address); err != nil {
		return answer, err
	}
	ca, err := x509.ParseCertificate(answer.CA)
	if err != nil {
		return answer, fmt.Errorf("join: %w", err)
	}
	if err := tls.Install(answer.Chain[0], []*x509.Certificate{ca}); err != nil {
		return answer, fmt.Errorf("join: %w", err)
	}
	return answer, nil
}

const (
	// joinTimeout is how long a join is retried during changes of leadership.
	joinTimeout = 10 * time.Second
	// joinInterval is the delay before a join request is retried.
	joinInterval = time.Second
)

// retryJoin sends a join request, and retries if it fails because the leader changed, or because the server restarts after
// it has asked for a retry. The request is idempotent.
func retryJoin(ctx context.Context, c *peerapi.Client, r peerapi.JoinRequest) (peerapi.JoinAnswer, error) {
	for deadline, isRetry := time.Now().Add(joinTimeout), false; ; isRetry = true {
		answer, err := c.Join(ctx, r)
		code := api.CodeOf(err)
		retryable := code == api.CodeNoLeader || code == api.CodeUnknownOutcome || isRetry && code == api.CodeUnreachable
		if !retryable || time.Now().After(deadline) {
			return answer, err
		}
		if !chans.Sleep(ctx, joinInterval) {
			return answer, err
		}
	}
}

// sendJoin sends the join request, together with the remote addresses that this host talks to. The server refuses the
// join if one of them lies inside a cluster network, because the host would lose access to that address.
//
// Losing access to a dead DNS server is harmless. After a refusal, sendJoin therefore drops any unresponsive DNS
// servers from the list and tries again.
func (j *Joiner) sendJoin(ctx context.Context, c *peerapi.Client, r peerapi.JoinRequest) (peerapi.JoinAnswer, error) {
	uses := j.defaultRouteUses()
	r.InUse = inUseRequest(uses)
	answer, err := retryJoin(ctx, c, r)
	if api.CodeOf(err) == api.CodeConflict {
		if there := inuse.Present(uses); len(there) < len(uses) {
			r.InUse = inUseRequest(there)
			answer, err = retryJoin(ctx, c, r)
		}
	}
	return answer, err
}

// rememberDialBack stores the result of the leader's attempt to dial this node during the join.
func (j *Joiner) rememberDialBack(a peerapi.JoinAnswer, own netip.AddrPort) error {
	if a.Reached == "" && !a.Hidden {
		return nil // The leader did not dial back.
	}
	s := j.self.NATStatus()
	if j.self.Config().Advertise == "" {
		s.At, _ = netip.ParseAddrPort(a.Reached)
		s.Name = ""
	}
	s.Own, s.Hidden = own, a.Hidden
	return j.self.SaveNATStatus(s)
}

// formerID returns the ID that this node had before its store was damaged, or "" if the store is not damaged.
func (j *Joiner) formerID() ipam.NodeID {
	if j.id.Damaged == nil || len(j.id.Former) == 0 {
		return ""
	}
	return j.id.Former[len(j.id.Former)-1]
}
