// Package netsetup attaches containers to the node, and repairs what others change of that. The node
// has one list of networks, each with an attach mode: ports of the node's bridge, or routed links.
//
// It promises: no namespace is entered that has not passed one gate (gate_linux.go); Attach and Detach
// are idempotent; a later process finds what the kernel holds (link group 147 and the alias); only
// objects with our mark are changed; stopping changes nothing on the wire.
//
// Network hands the work to parts. Each uses only those above it:
//
//	filters        the list of networks, and the ruleset that package noderules builds for the node
//	forwarding     the uplinks: forwarding sysctls, policy routing, and the ports that are forwarded between nodes
//	dockerBridges  Docker's bridges that are parts of networks, and the translation of their containers' leases
//	foreignLinks   the interfaces that attached containers have from other programs
//	iptables       the exception in other programs' FORWARD and INPUT chains
//	publishing     published ports
//	nodeLinks      the bridge or the gateway address
//	fastPath       the optional tc BPF programs
//	endpointLinks  attach, detach and repair of endpoints; wanted.go has their kernel state
//	ipv6Switch     the order in which IPv6 is switched on and off in all of these
//
// watcher is Network.Run. "Host" is the namespace of the host's ends, usually the process's own.
package netsetup

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"sync/atomic"

	"stellar.io/stellar/internal/base/failpoint"
	"stellar.io/stellar/internal/base/plural"
	"stellar.io/stellar/internal/linux/nlx"
)

const (
	// protocol marks our routes (rtm_protocol).
	protocol = 147
	// loIndex is the index of lo in every namespace (LOOPBACK_IFINDEX).
	loIndex = 1
	// ipv6MinMTU: an interface below it has no IPv6.
	ipv6MinMTU = 1280
)

// Network is this node's part of the cluster's network in one host namespace.
// Its methods may be called concurrently.
type Network struct {
	*env
	gate  *gate
	table *table
	v6    *ipv6State

	filters    *filters
	forwarding *forwarding
	docker     *dockerBridges
	foreign    *foreignLinks
	iptables   *iptables
	ports      *publishing
	node       *nodeLinks
	fast       *fastPath
	links      *endpointLinks
	ipv6       *ipv6Switch

	loadMu      sync.Mutex  // one load at a time
	loaded      atomic.Bool // load is done
	modeChecked atomic.Bool // checkMode is done
}

// New prepares a Network and changes nothing. It takes the namespace cfg.HostNS,
// or the calling goroutine's, as the host. The caller closes it.
func New(cfg Config) (*Network, error) {
	cfg = cfg.withDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	env, err := newEnv(cfg)
	if err != nil {
		return nil, err
	}
	gate, err := newGate(env.ns, cfg.ForbiddenPIDs)
	if err != nil {
		return nil, errors.Join(err, env.close())
	}
	n := &Network{env: env, gate: gate, table: newTable(), v6: newIPv6State()}
	bridge := &bridge{env: env, table: n.table, v6: n.v6}
	n.filters = newFilters(env, n.table, n.v6)
	n.forwarding = newForwarding(n.filters)
	n.docker = newDockerBridges(n.forwarding)
	n.foreign = &foreignLinks{env: env, filters: n.filters}
	n.iptables = &iptables{env: env, docker: n.docker, v6: n.v6, filters: n.filters, forwarding: n.forwarding, backends: newBackends()}
	n.ports = &publishing{env: env, table: n.table, v6: n.v6, filters: n.filters, forwarding: n.forwarding, bridge: bridge, moved: make(chan struct{}, 1)}
	n.node = &nodeLinks{env: env, ports: n.ports, bridge: bridge, gateway: &gateway{env: env, table: n.table, filters: n.filters, docker: n.docker}}
	n.fast = &fastPath{
		env: env, table: n.table, v6: n.v6, filters: n.filters, ports: n.ports, bridge: bridge, docker: n.docker,
		filtered: map[int]bool{}, published: map[netip.Addr][]uint16{}, foreign: foreignUse{links: map[int]string{}},
	}
	n.links = &endpointLinks{env: env, gate: gate, table: n.table, v6: n.v6, filters: n.filters, ports: n.ports, node: n.node, fast: n.fast}
	n.links.remove = newBatcher(n.links.deleteLinks)
	n.ipv6 = &ipv6Switch{
		env: env, table: n.table, v6: n.v6, filters: n.filters, forwarding: n.forwarding, iptables: n.iptables, ports: n.ports, bridge: bridge, links: n.links,
	}
	return n, nil
}

// Close releases all descriptors and leaves the kernel as it is. No other method
// may be running or be called after it.
func (n *Network) Close() error {
	n.filters.rules.Stop()
	n.filters.keeper.Close()
	n.gate.close()
	return errors.Join(n.fast.close(), n.env.close())
}

// MTU returns the MTU that new endpoints get, 0 before the first Ensure or Attach.
func (n *Network) MTU() int { return n.node.currentMTU() }

// prepare sets up what an attach needs. Once that is done it makes no system call.
func (n *Network) prepare(ctx context.Context) error {
	if !n.cfg.Subnet.IsValid() {
		return ErrNoSubnet
	}
	if err := n.checkMode(ctx); err != nil {
		return err
	}
	if !n.node.ready() {
		if err := n.node.sync(ctx); err != nil {
			return err
		}
	}
	if n.filters.outdated() {
		if err := n.forwarding.sync(ctx); err != nil {
			return err
		}
	}
	if err := n.filters.retryIngress(ctx); err != nil {
		return err
	}
	return n.load(ctx)
}

// load fills the table from the kernel and deletes an earlier process's incomplete links, once. No
// Attach of this process has begun by then.
func (n *Network) load(ctx context.Context) error {
	if n.loaded.Load() {
		return nil
	}
	n.loadMu.Lock()
	defer n.loadMu.Unlock()
	if n.loaded.Load() {
		return nil
	}
	links, err := n.links.scan(ctx)
	if err != nil {
		return err
	}
	for _, l := range links {
		if incomplete(l) {
			if err := failpoint.Err(failpoint.NetHalfMade); err != nil {
				return err
			}
			if err := n.links.removeLink(l.Index); err != nil {
				return err
			}
		}
	}
	if n.cfg.Subnet.IsValid() {
		if err := errors.Join(n.filters.syncGuard(ctx), n.ports.withdraw(links)); err != nil {
			return err
		}
		// fast.sync must know Docker's bridges and ports. Ensure and the audit report a failure to observe them.
		_ = n.docker.sync(ctx)
		n.fast.sync() // before an attach or a detach outdates an earlier process's maps
	}
	n.loaded.Store(true)
	return nil
}

// Ensure makes the host ready: bridge with address and MAC, or, in routed mode, the
// gateway's address and the subnet's last resort; sysctls, the nftables table, the
// exception in an iptables FORWARD chain that drops. What the other mode has left is
// removed; its endpoints are ErrOtherMode. It changes only what is not right and may
// be called at any time.
func (n *Network) Ensure(ctx context.Context) error {
	if !n.cfg.Subnet.IsValid() {
		return ErrNoSubnet
	}
	if err := n.checkMode(ctx); err != nil {
		return err
	}
	if !n.ensured.Load() { // the first container need not wait for it
		if err := n.shared(ctx, func(c *nlx.Conn) error {
			_ = loadVeth(c) // a kernel without veth says so at the first attach
			return nil
		}); err != nil {
			return err
		}
	}
	if err := errors.Join(n.docker.sync(ctx), n.node.sync(ctx), n.forwarding.sync(ctx), n.syncDocker(ctx), n.iptables.sync(ctx)); err != nil {
		return fmt.Errorf("set up host network: %w", err)
	}
	if err := n.load(ctx); err != nil {
		return err
	}
	if err := errors.Join(n.links.repairAll(ctx), n.filters.syncGuard(ctx)); err != nil {
		return err
	}
	n.ensured.Store(true)
	if err := n.ipv6.sync(ctx); err != nil { // IPv4 works without it
		n.log.Warn("IPv6 is not set up, will retry", "err", brief(err))
	}
	n.fast.sync()
	return nil
}

// checkMode returns ErrOtherMode while endpoints of the other mode are attached. Otherwise it takes over
// what an earlier process has left, and removes the other mode's bridge or gateway, once.
func (n *Network) checkMode(ctx context.Context) error {
	if n.modeChecked.Load() {
		return nil
	}
	if err := n.filters.discardSavedOnce(); err != nil {
		return err
	}
	links, err := n.links.scan(ctx)
	if err != nil {
		return err
	}
	others := 0
	for _, l := range links {
		if ep, ok := endpointOf(l); ok && !ep.Apart && ep.Routed != n.cfg.routed() {
			others++
		}
	}
	if others > 0 {
		return fmt.Errorf("%w: the change to mode %s waits for %s", ErrOtherMode, n.cfg.Mode, plural.Count(others, "endpoint"))
	}
	if err := n.ipv6.recall(ctx, links); err != nil {
		return err
	}
	if err := n.shared(ctx, func(c *nlx.Conn) error { return n.takeOverRules(c, links) }); err != nil {
		return fmt.Errorf("set up host network: %w", err)
	}
	if err := n.withConn(func(c *nlx.Conn) error { return n.node.removeOtherMode(c, links) }); err != nil {
		return err
	}
	n.modeChecked.Store(true)
	return nil
}
