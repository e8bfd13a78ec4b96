package node

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/cluster/joining"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/diagnose/check"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/linux/exitlock"
	"stellar.io/stellar/internal/linux/inuse"
	"stellar.io/stellar/internal/linux/resolved"
	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/netsetup"
	"stellar.io/stellar/routes"
	"stellar.io/stellar/routes/tunnel"
)

// machine is this machine, as a cluster judges it (joining.Host).
type machine struct {
	bridge string // ours
	log    *slog.Logger
	// tunnelPort is as configured; 0: the number of the agent's port.
	tunnelPort uint16
	// dockerSocket is the path of Docker's socket, which need not exist.
	dockerSocket string
}

func newMachine(cfg config.Config, log *slog.Logger) machine {
	return machine{bridge: cfg.Bridge, log: log, tunnelPort: cfg.Tunnel.Port, dockerSocket: cfg.Docker.Address}
}

// dockerInfoTimeout keeps `stellar status` responsive while dockerd starts or hangs.
const dockerInfoTimeout = 2 * time.Second

func (h machine) DockerPools() []netip.Prefix {
	ctx, cancel := context.WithTimeout(context.Background(), dockerInfoTimeout)
	defer cancel()
	return dockerstate.NewAPI(h.dockerSocket).AddressPools(ctx)
}

func (h machine) Ranges(network netip.Prefix) (out []joining.Range, err error) {
	uses, err := routes.Overlaps(-1, network, h.bridge)
	for _, u := range uses {
		out = append(out, joining.Range(u))
	}
	return out, err
}

func (h machine) InUse(network netip.Prefix) []inuse.Use {
	uses, err := inuse.Look(check.Root(), network)
	if err != nil {
		h.log.Warn("cannot list all addresses in use", "err", err)
	}
	return uses
}

func (h machine) Leftovers(ctx context.Context) (out []membership.Leftover, err error) {
	net, err := netsetup.New(netsetup.Config{Bridge: h.bridge})
	if err != nil {
		return nil, err
	}
	defer net.Close()
	endpoints, err := net.List(ctx)
	if err != nil {
		return nil, err
	}
	connected, err := net.ListConnected()
	for _, e := range endpoints {
		if external.IsOwner(e.Owner) {
			continue // It has no container that the user could stop, and cleanFormerCluster removes it.
		}
		isConnected := slices.ContainsFunc(connected, func(c netsetup.Endpoint) bool { return c.Owner == e.Owner })
		out = append(out, membership.Leftover{Interface: e.HostIfname, Node: e.Node, Connected: isConnected})
	}
	return out, err
}

func (h machine) Closed(ctx context.Context, server netip.Addr, at netip.AddrPort) (rule, mend string, err error) {
	return check.ClosedPort(ctx, server, at, cmp.Or(h.tunnelPort, at.Port()))
}

// reportEarly implements health.Backend.Early.
func (n *Node) reportEarly(add membership.AddCheck) {
	n.Report(add)
	n.reportKernel(add)
}

// CleanHost removes Stellar's links, routes and rules from the network namespace that it runs in, and the namespaces of
// the external services. It goes on past failures and may be repeated.
func CleanHost(ctx context.Context, cfg config.Config) error {
	net, err := netsetup.New(netsetup.Config{Bridge: cfg.Bridge})
	if err != nil {
		return err
	}
	return inuse.WithoutStaleFlows(func() error {
		return errors.Join(net.Cleanup(ctx), exitlock.Remove(-1), routes.Cleanup(-1), tunnel.Remove(cfg.Tunnel.Interface), resolved.Remove(),
			external.Mounts(cfg.RunDir).Clean(), net.Close())
	})
}

// cleanFormerCluster runs before the node holds its first subnet. A host whose data directory was
// emptied still has the addresses and routes of its former cluster, which would hide nodes of this one.
func (n *Node) cleanFormerCluster(ctx context.Context) {
	if _, held := n.Remembered(); held {
		return
	}
	left, err := newMachine(n.opts.Config, n.log).Leftovers(ctx)
	if err == nil && len(left) == 0 { // else the node takes over its own former place
		err = CleanHost(ctx, n.opts.Config)
	}
	if err != nil && ctx.Err() == nil {
		n.log.Warn("cannot remove what a former cluster has left on this host", "err", err)
	}
}
