package membership

import (
	"context"
	"errors"
	"strings"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/ipam"
)

// RelayPatience is how long another node may take to answer at all before an
// operator's request is not passed on to it.
const RelayPatience = 3 * time.Second

// Relay returns a client that passes the operator's request of ctx on to another
// node, which has been seen to answer: who cannot be reached was asked for nothing.
// A request that came from another node goes no further.
func (n *Member) Relay(ctx context.Context, id ipam.NodeID, address string) (*client.Client, error) {
	name := n.NameOf(id)
	if by, ok := server.Forwarded(ctx); ok {
		return nil, api.Errorf(api.CodeConflict, "this is for node %s, and was passed on by %s already", name, by.Name).
			WithHint("the cluster changes just now: try again")
	}
	if n.Port == nil {
		return nil, unreachable(name, errors.New("this node has no address for other nodes"))
	}
	if address == "" {
		return nil, unreachable(name, errors.New("it has no address"))
	}
	c := n.RelayTo(ctx, id, address)
	probe, cancel := context.WithTimeout(ctx, RelayPatience)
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

// View reads the replicated state (raftstore.Store.View).
func (n *Member) View(read func(*ipam.State)) { n.Store.View(read) }

func (n *Member) RelayTo(ctx context.Context, id ipam.NodeID, address string) *client.Client {
	if _, hostPort, ok := strings.Cut(address, "@"); ok {
		address = hostPort
	}
	return client.NewRelay(client.Relay{HTTP: n.Port.HTTPClient(id), Base: "https://" + address, Name: n.NameOf(id), For: server.Origin(ctx)})
}

func unreachable(name string, err error) error {
	return api.Errorf(api.CodeUnreachable, "node %s, whose decision it is, cannot be reached: %w", name, err).
		WithHint("`stellar node ls` shows which nodes answer; run the command when it is back")
}
