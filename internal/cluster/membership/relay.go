package membership

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/ipam"
)

// RelayTimeout bounds the check that another node is reachable before an operator's request is forwarded to it.
const RelayTimeout = 3 * time.Second

// Relay returns a client that forwards an operator's request to another node. It first checks that the node answers, so
// an error from Relay means that the request was not sent. A request that was already forwarded is not forwarded again.
func (n *Member) Relay(ctx context.Context, id ipam.NodeID, address string) (*client.Client, error) {
	if by, ok := server.Forwarded(ctx); ok {
		return nil, api.Errorf(api.CodeConflict, "the request is for node %s and was already forwarded by %s", n.NameOf(id), by.Name).
			WithHint("the cluster is changing: try again")
	}
	return n.Contact(ctx, id, address)
}

// Contact is like Relay, but also works while this node serves a forwarded request. It is for a question that this node
// asks in order to do its own part of that request. The other node must answer the question without asking a third node,
// because nothing else prevents a loop.
func (n *Member) Contact(ctx context.Context, id ipam.NodeID, address string) (*client.Client, error) {
	name := n.NameOf(id)
	if n.Port == nil {
		return nil, unreachable(name, errors.New("this node has no address that other nodes can dial"))
	}
	if address == "" {
		return nil, unreachable(name, errors.New("the node has no address"))
	}
	c := n.RelayTo(ctx, id, address)
	probe, cancel := context.WithTimeout(ctx, RelayTimeout)
	defer cancel()
	_, err := c.Version(probe)
	switch {
	case err == nil:
		return c, nil
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	}
	return nil, unreachable(name, err)
}

// RelayTo is like Relay, but performs no checks. n.Port must not be nil.
func (n *Member) RelayTo(ctx context.Context, id ipam.NodeID, address string) *client.Client {
	return client.NewRelay(client.Relay{HTTP: n.Port.HTTPClient(id), Base: "https://" + peer.HostPort(address), Name: n.NameOf(id), For: server.Origin(ctx)})
}

func unreachable(name string, err error) error {
	return api.Errorf(api.CodeUnreachable, "node %s must handle this request but is unreachable: %w", name, err).
		WithHint("`stellar node ls` shows which nodes answer; repeat the command when that node is back")
}

// AskLeader forwards an operator's query to the leader, with a short timeout and no retry. ok is false if the query
// fails, if this node is the leader, or if the request was already forwarded.
func AskLeader[T any](ctx context.Context, n *Member, ask func(*client.Client, context.Context) (T, error)) (answer T, ok bool) {
	s := n.Store.QuickStats()
	_, forwarded := server.Forwarded(ctx)
	hasRemoteLeader := s.Leader != "" && s.State != "leader"
	if forwarded || n.Port == nil || !hasRemoteLeader {
		return answer, false
	}
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	answer, err := ask(n.RelayTo(ctx, s.Leader, s.LeaderAddress), ctx)
	return answer, err == nil
}

// FetchHosts asks another member at an address for its endpoints; see peerapi.Client.Hosts.
func (n *Member) FetchHosts(ctx context.Context, id ipam.NodeID, at netip.AddrPort, leaderless bool) ([]byte, error) {
	if n.Port == nil {
		return nil, api.Errorf(api.CodeUnreachable, "this node has no node-to-node port")
	}
	return n.Client(id, at.String()).Hosts(ctx, leaderless)
}

// ProveLink implements peerapi.Linked.
func (n *Member) ProveLink(ctx context.Context, c peerapi.Caller, nonce peerapi.Nonce) (int, error) {
	if n.opts.ProveLink == nil {
		return 0, api.Errorf(api.CodeConflict, "this node has no tunnel, so it does not run link proofs")
	}
	heard, err := n.opts.ProveLink(ctx, c.Node, nonce)
	if err != nil {
		return 0, api.Errorf(api.CodeConflict, "%w", err)
	}
	return heard, nil
}

// DialLink returns an error unless the host at the given address presents m's certificate.
func (n *Member) DialLink(ctx context.Context, m ipam.Node, at netip.Addr) error {
	address, err := n.addressOnLink(m, at)
	if err != nil {
		return err
	}
	return n.Port.Reaches(ctx, m.ID, address)
}

// AskLink asks member m to take part in a test of whether the two nodes share a link. Both nodes send each other test
// packets over the link. AskLink returns the number of packets that m received.
//
// The request is addressed to the given IP, but may reach m by any other route. Use DialLink to verify that m owns that
// IP.
func (n *Member) AskLink(ctx context.Context, m ipam.Node, at netip.Addr, nonce [16]byte) (heard int, err error) {
	address, err := n.addressOnLink(m, at)
	if err != nil {
		return 0, err
	}
	return n.Client(m.ID, address).ProveLink(ctx, nonce)
}

// dialBackTimeout bounds AskDialBack, which may be relayed by a server and includes two TLS handshakes.
const dialBackTimeout = 8 * time.Second

// AskDialBack asks member m to dial this node, and reports whether m has reached it. An error means that the result is
// unknown.
func (n *Member) AskDialBack(ctx context.Context, m ipam.Node) (reached bool, err error) {
	if n.Port == nil {
		return false, api.Errorf(api.CodeUnreachable, "this node has no node-to-node port")
	}
	ctx, cancel := context.WithTimeout(ctx, dialBackTimeout)
	defer cancel()
	at, err := n.Client(m.ID, m.Address).FindMe(ctx, n.Advertised().String())
	return at != "", err
}

func (n *Member) addressOnLink(m ipam.Node, at netip.Addr) (string, error) {
	known, err := netip.ParseAddrPort(m.Address)
	if err != nil || n.Port == nil {
		return "", api.Errorf(api.CodeUnreachable, "%s has no address", m.Name)
	}
	return netip.AddrPortFrom(at, known.Port()).String(), nil
}
