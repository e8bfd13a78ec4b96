package diagnose

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/diagnose/check"
	"stellar.io/stellar/internal/linux/probe"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
	"stellar.io/stellar/raftstore"
	"stellar.io/stellar/routes"
)

// CheckOffline checks the host that it is called on while the agent does not answer,
// because of why. It reads a copy of the store and changes nothing; the caller is root.
func CheckOffline(ctx context.Context, cfg config.Config, why error) (api.CheckReport, error) {
	g := given(cfg)
	g.Node, g.AgentDown = cfg.NodeName, why.Error()
	askContainerd(ctx, &g)
	self, err := membership.Look(cfg)
	if err != nil {
		return api.CheckReport{}, err
	}
	if g.Node == "" {
		g.Node, _ = os.Hostname()
	}
	var storeErr error
	if id := self.Identity(); id.ID != "" {
		g.Node = id.Name
		storeErr = remembered(ctx, cfg, self, &g)
	}
	if storeErr != nil {
		g.Doubts = append(g.Doubts, "store: "+storeErr.Error())
	}
	// Unless the store is unreadable, another finding says that the agent is down.
	g.Unsent = []check.Unsent{{Reason: "they need the agent", Excused: storeErr == nil}}
	switch pid, running := agentProcess(cfg.DataDir); {
	case running:
		g.AgentDown = fmt.Sprintf("its process %s is running but does not respond (%v)", pid, why)
	default:
		cfg.MetricsListen = self.ResolveMetrics()
		for _, p := range []check.Port{{Address: self.ListenAddress(), Use: "the other nodes"}, {Address: cfg.MetricsAddress(), Use: "metrics and health"}} {
			if p.Address.IsValid() {
				g.Needs = append(g.Needs, p)
			}
		}
	}
	if !g.Member && storeErr == nil {
		down := api.Errorf(api.CodeUnreachable, "this machine is in no cluster, and its agent does not answer: %s", g.AgentDown)
		addWaiting(ctx, cfg, self.LocalAddress(), down.WithHint(cause.FixRestart()), &g)
	}
	f, err := collect(ctx, cfg, g)
	if err != nil {
		return api.CheckReport{}, err
	}
	return report(f), nil
}

// remembered fills in what the data directory says of the cluster.
func remembered(ctx context.Context, cfg config.Config, self *membership.Self, g *check.Given) error {
	member, err := raftstore.Initialized(self.StoreConfig().Dir)
	if err != nil || !member {
		return err
	}
	g.Member = true
	if h, ok := self.Remembered(); ok {
		g.Gateway = h.Subnet.Gateway()
		g.Routed = h.Subnet.Mode == ipam.ModeRouted
		g.Advertised, _ = netip.ParseAddrPort(h.Address)
		g.Address = localAddress(g.Advertised, self.ListenAddress())
		g.Wants = routes.Wants{Network: h.Network.Prefix, Subnet: h.Subnet.Prefix, Node: g.Node, Address: g.Address.Addr()}
		if !g.Routed {
			g.Wants.Device = cfg.Bridge
		}
		if cfg.DNS.Enabled {
			g.DNS = cmp.Or(g.Gateway, netsetup.RoutedGateway)
		}
	}
	if err := self.Fenced(); err != nil {
		g.Status = append(g.Status, api.Check{Name: cause.CheckMembership, State: api.Err, Reason: err.Error(), Problem: err.Error()})
		if errors.Is(err, membership.ErrRemoved) {
			g.Member, g.Wants = false, routes.Wants{}
			return nil
		}
	}
	st, err := raftstore.Peek(self.StoreConfig())
	if err != nil {
		return err
	}
	if !g.Wants.Network.IsValid() {
		return nil
	}
	g.Wants.Peers = routes.PeersOf(st, self.Identity().ID)
	g.Wants.Others, g.Wants.Own = routes.OtherNetworks(st, self.Identity().ID)
	g.Subnets, g.Sources = subnetsOf(st), sourcesOf(st, self.Identity().ID)
	g.Wants.Complete, g.IPv6 = true, offlineIPv6(st)
	peers := peersOf(st, self.Identity().ID, g.Wants)
	for _, name := range slices.Sorted(maps.Keys(peers)) {
		g.Peers = append(g.Peers, peers[name])
	}
	probeAgents(ctx, g.Peers)
	return nil
}

// lockFile is flocked, with its pid in it, by an agent that runs.
const lockFile = "lock"

// agentProcess reports whether a process has the data directory, and which.
func agentProcess(dir string) (pid string, running bool) {
	f, err := os.Open(filepath.Join(dir, lockFile))
	if err != nil {
		return "", false
	}
	defer f.Close()
	if err := unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB); !errors.Is(err, unix.EWOULDBLOCK) {
		return "", false // closing drops the lock at once
	}
	data, err := os.ReadFile(f.Name())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "?", true
	}
	return strings.TrimSpace(string(data)), true
}

// probeAgents connects to the port of each peer that this node can dial, and records in the peer why that fails.
func probeAgents(ctx context.Context, peers []check.Peer) {
	var probing sync.WaitGroup
	defer probing.Wait()
	for i := range peers {
		peer := &peers[i]
		if !peer.Address.IsValid() {
			continue
		}
		probing.Go(func() {
			result := probe.Host().Send(ctx, probe.TCP{Target: peer.Address, Timeout: nowTimeout})
			peer.Asked, peer.Closed = true, result.IsLost()
			if !result.OK() {
				peer.Silent = fmt.Sprintf("connect to %s: %v", peer.Address, result.Err)
			}
		})
	}
}
