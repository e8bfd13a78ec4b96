package membership

import (
	"context"
	"crypto/x509"
	"fmt"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/base/failpoint"
	"stellar.io/stellar/internal/cluster/candidates"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/internal/linux/hostaddr"
	"stellar.io/stellar/internal/linux/inuse"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// joinClockSkew is how far a joiner's clock may be off: certificates are dated.
const joinClockSkew = 10 * time.Minute

// Join makes this node a member of the cluster that s names, or one again whose
// certificate has expired. On any other member it adds a candidate. It returns when the data directory has the cluster.
func (n *Self) Join(ctx context.Context, s api.JoinSpec) (api.Joined, error) {
	n.initMu.Lock()
	defer n.initMu.Unlock()
	if n.staged {
		return api.Joined{}, errRestarting
	}
	if s.Token == "" {
		if n.whole() {
			return n.addCandidate(ctx, "", s)
		}
		return api.Joined{}, api.Errorf(api.CodeInvalid, "no token: say --token-file FILE, or --token-file - for standard input").
			WithHint("`stellar cluster token create` on a member makes one")
	}
	n.resolveAdvertised(ctx)
	token, err := pki.ParseToken(s.Token.Reveal())
	if err != nil {
		return api.Joined{}, api.Errorf(api.CodeInvalid, "%v", err)
	}
	if n.router {
		return n.joinAsRouter(ctx, token, s)
	}
	select {
	case <-n.Initialized:
		return n.joinAgain(ctx, token, s)
	default:
	}
	if n.broken != nil {
		return api.Joined{}, n.Lost()
	}
	if err := n.refuseLeftovers(ctx, s.Replace != ""); err != nil {
		return api.Joined{}, err
	}
	at := n.ListenAddress()
	if !at.IsValid() {
		return api.Joined{}, api.Errorf(api.CodeConflict, "this host has no address for other nodes").WithHint("start the agent with --listen IP:9640")
	}
	if at.Addr().Is6() && !hostaddr.Outward().IsValid() {
		return api.Joined{}, api.Errorf(api.CodeConflict, "this machine has no IPv4 address that leads anywhere: its containers would have no way out yet").
			WithHint("the nodes themselves may reach each other by IPv6; give the machine an IPv4 address and a default route, a private one will do")
	}
	// The leader calls the moment it has admitted us: it must not find nobody there.
	l, err := peer.Listen(ctx, at)
	if err != nil {
		return api.Joined{}, api.Errorf(api.CodeConflict, "%v", err).WithHint("end what uses the port, or start the agent with another --listen")
	}
	joined := false
	defer func() {
		if !joined {
			l.Close()
		}
	}()
	if err := n.refuseClosed(ctx, s, at); err != nil {
		return api.Joined{}, err
	}
	tls, err := n.openTLS()
	if err != nil {
		return api.Joined{}, err
	}
	callback, stop := candidates.ServeNonce(l)
	answer, err := n.askToJoin(ctx, tls, tls.Repeat, token, s, callback)
	stop()
	if err != nil {
		return api.Joined{}, err
	}
	if err := failpoint.Err(failpoint.JoinInstalled); err != nil {
		return api.Joined{}, err
	}
	if err := n.rememberDialBack(answer, at); err != nil {
		return api.Joined{}, err
	}
	cfg := n.StoreConfig()
	cfg.Address = peer.RaftAddress(n.id.ID, n.advertised().String())
	if err := initStore(ctx, tls, cfg, answer); err != nil {
		return api.Joined{}, fmt.Errorf("join: %w", err)
	}
	failpoint.Hit(failpoint.JoinStored)
	n.log.Info("joined", "cluster", answer.Cluster, "subnet", answer.Subnet)
	joined, n.listening = true, early{at, l}
	close(n.Initialized)
	return n.joined(answer), nil
}

// initStore makes the store that the certificate is for: of a member of Raft, or of a
// follower.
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

// joinAgain is the way back of a member whose certificate has expired while it was
// off: with a fresh token it gets another one and is the member that it was, with its
// subnet and all that runs. Any other member needs no token.
func (n *Self) joinAgain(ctx context.Context, token pki.Token, s api.JoinSpec) (api.Joined, error) {
	tls := n.certs.Load()
	if tls == nil || !outOfDate(tls.Check()) {
		return n.addCandidate(ctx, token.Cluster, s)
	}
	if id, _ := tls.Identity(); id.Cluster != token.Cluster {
		return api.Joined{}, api.Errorf(api.CodeConflict, "the token is of cluster %s, this node belongs to %s", token.Cluster, id.Cluster).
			WithHint("to change the cluster, start with an empty data directory")
	}
	was, _ := tls.Identity()
	s.Follow = !was.Raft
	answer, err := n.askToJoin(ctx, tls, tls.Request, token, s, nil)
	if err != nil {
		return api.Joined{}, err
	}
	n.log.Info("joined again, with a new certificate", "cluster", answer.Cluster, "subnet", answer.Subnet)
	return n.joined(answer), nil
}

// joined is what the operator is told of an answer.
func (n *Self) joined(answer peerapi.JoinAnswer) api.Joined {
	out := api.Joined{Cluster: answer.Cluster, Node: n.id.Name, Network: answer.NetworkPrefix, Subnet: answer.Subnet, Role: answer.Role, Warnings: []string{}}
	if answer.Hidden {
		out.Warnings = append(out.Warnings, fmt.Sprintf("the other nodes cannot call %s: this node follows a server, and its containers reach those of other sites by a tunnel. "+
			"To have it reached, open that port (TCP, and UDP for the tunnel) and give its public address by --advertise", n.advertised()))
	}
	out.Warnings = append(out.Warnings, cutOffWarnings(answer.CutOff)...)
	for _, r := range answer.Reserved {
		out.Warnings = append(out.Warnings, fmt.Sprintf("%s is used by this host: its subnets will not be handed out", r))
	}
	return out
}

// askToJoin shows the token to a server, which must prove first that it belongs
// to the token's cluster, and puts the certificate in that it gets.
func (n *Self) askToJoin(ctx context.Context, tls *pki.Store, request func(pki.Identity) ([]byte, error), token pki.Token, s api.JoinSpec, callback []byte) (peerapi.JoinAnswer, error) {
	mode, implied := n.modeToJoin()
	csr, err := request(n.identity(token.Cluster, token.Role))
	if err != nil {
		return peerapi.JoinAnswer{}, err
	}
	proof, err := tls.Prove(csr)
	if err != nil {
		return peerapi.JoinAnswer{}, err
	}
	if err := failpoint.Err(failpoint.JoinToken); err != nil {
		return peerapi.JoinAnswer{}, err
	}
	var server atomic.Pointer[pki.Identity]
	hc := peer.ReportingJoinClient(token, s.Address, func(id pki.Identity) { server.Store(&id) })
	defer hc.CloseIdleConnections()
	answer, err := n.askJoin(ctx, peerapi.NewClient(hc, "https://"+s.Address, s.Address), peerapi.JoinRequest{
		TokenID: token.ID, Secret: [16]byte(token.Secret.Bytes()), CSR: csr, Node: n.id.ID, Name: n.id.Name, MachineID: n.id.registeredMachine(),
		Address: n.addressFor(s.Address), Version: string(n.member().Version), Mode: mode, ModeImplied: implied,
		HostRanges: n.hostRanges(), Replace: s.Replace, Former: n.formerID(), Time: time.Now(), Follow: s.Follow, Router: n.router,
		Certificate: proof.Certificate, Proof: proof.Signature, Callback: callback,
	})
	if err != nil {
		return answer, err
	}
	if err := failpoint.Err(failpoint.JoinAnswered); err != nil {
		return answer, err
	}
	if err := n.rememberTyped(*server.Load(), s.Address); err != nil {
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
	// joinPatience is for how long a join meets changes of leadership.
	joinPatience = 10 * time.Second
	// joinPause lies between two requests.
	joinPause = time.Second
)

// insist asks to join until a change of leadership no longer keeps the cluster from an
// answer. The request may be repeated as it is: it is executed once.
func insist(ctx context.Context, c *peerapi.Client, r peerapi.JoinRequest) (peerapi.JoinAnswer, error) {
	for patience := time.Now().Add(joinPatience); ; {
		answer, err := c.Join(ctx, r)
		if code := api.CodeOf(err); code != api.CodeNoLeader && code != api.CodeUnknownOutcome || time.Now().After(patience) {
			return answer, err
		}
		select {
		case <-ctx.Done():
			return answer, err
		case <-time.After(joinPause):
		}
	}
}

// refuseLeftovers: interfaces of another identity are somebody's running containers. Those
// of a former incarnation are this node's own when it takes the subnet over that their
// addresses lie in.
func (n *Self) refuseLeftovers(ctx context.Context, replace bool) error {
	left, err := n.opts.Host.Leftovers(ctx)
	if err != nil {
		return err
	}
	left = slices.DeleteFunc(left, func(l Leftover) bool { return replace && n.id.Was(l.Node) })
	switch {
	case len(left) == 0:
		return nil
	case n.id.Was(left[0].Node):
		return api.Errorf(api.CodeConflict, "containers run here with addresses of the subnet that this node had, such as on %s", left[0].Interface).
			WithHint(n.rejoinHint())
	}
	return api.Errorf(api.CodeConflict, "the kernel has endpoints of node %s, such as %s", left[0].Node, left[0].Interface).
		WithHint("stop their containers, or run `stellar agent cleanup`")
}

// refuseClosed refuses to join where this host's own firewall drops what the other nodes
// will send: Raft would have a silent member. A follower calls, and is not called.
func (n *Self) refuseClosed(ctx context.Context, s api.JoinSpec, at netip.AddrPort) error {
	server, err := netip.ParseAddrPort(s.Address)
	if s.Follow || err != nil {
		return nil
	}
	rule, mend, err := n.opts.Host.Closed(ctx, server.Addr(), at)
	if err != nil {
		n.log.Debug("firewalls are not known", "err", err)
	}
	if rule == "" {
		return nil
	}
	return api.Errorf(api.CodeConflict, "this host's firewall closes %s (tcp) to the other nodes: %s", at, rule).WithHint("open it, then join again: " + mend)
}

// askJoin asks to join. A name server that the cluster's network would cut off counts only
// if somebody answers there.
func (n *Self) askJoin(ctx context.Context, c *peerapi.Client, r peerapi.JoinRequest) (peerapi.JoinAnswer, error) {
	uses := n.joinUses()
	r.InUse = asked(uses)
	answer, err := insist(ctx, c, r)
	if api.CodeOf(err) == api.CodeConflict {
		if there := inuse.Present(uses); len(there) < len(uses) {
			r.InUse = asked(there)
			answer, err = insist(ctx, c, r)
		}
	}
	return answer, err
}
