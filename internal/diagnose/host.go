package diagnose

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/diagnose/check"
	hoststate "stellar.io/stellar/internal/diagnose/host"
	"stellar.io/stellar/internal/network/reach"
	"stellar.io/stellar/ipam"
)

const (
	// checkTimeout is how long another node may take to check itself.
	checkTimeout = 25 * time.Second
	// settleTime is how long a check waits for a change in progress: WireGuard repeats a handshake after 5 s.
	settleTime, settleInterval = 6 * time.Second, 500 * time.Millisecond
	// startPollInterval is between two looks at a node that is starting.
	startPollInterval = 20 * time.Millisecond
)

// CheckHost implements server.HostChecker.
func (b *Backend) CheckHost(ctx context.Context, allNodes bool) (api.CheckReport, error) {
	if _, forwarded := server.Forwarded(ctx); forwarded { // The node that was asked first collects the services.
		return b.checkSettled(ctx)
	}
	var services api.ServiceList
	var collecting sync.WaitGroup
	var external []api.CheckFinding
	collecting.Go(func() {
		services, _ = b.node.Services(ctx, "") // It fails only while the node is not ready.
		external = b.checkExternal(ctx, services.External)
	})
	checkHosts := b.checkSettled
	if allNodes {
		checkHosts = b.checkAllHosts
	}
	r, err := checkHosts(ctx)
	collecting.Wait()
	if p, notYet := b.parts(); notYet == nil {
		r.Advice = append(r.Advice, check.StoppedServiceNotes(services.Items, p.Networks.Placements())...)
	}
	return check.WithExternal(check.WithServices(r, services.Items), external), err
}

// checkAllHosts checks this host, and has the other nodes check theirs at the same time.
func (b *Backend) checkAllHosts(ctx context.Context) (api.CheckReport, error) {
	var own api.CheckReport
	var err error
	var checking sync.WaitGroup
	checking.Go(func() { own, err = b.checkSettled(ctx) })
	if _, notYet := b.parts(); notYet != nil {
		checking.Wait() // The check waits for a node that is starting, which cannot call its peers yet.
	}
	p, notYet := b.parts()
	if notYet != nil || p.Removed() != nil {
		checking.Wait()
		return own, err
	}
	answers := membership.AskPeers(ctx, p, checkTimeout, func(ctx context.Context, c *client.Client) (api.CheckReport, error) {
		return c.CheckHost(ctx, false)
	})
	checking.Wait()
	if err != nil {
		return own, err
	}
	for _, a := range answers {
		node := api.CheckedNode{Node: a.Node.Name}
		switch {
		case a.Err == nil:
		case isSilence(a.Err) && !b.dialAddressOf(p, a.Node.ID).IsValid():
			node.Error = noConnection
		default:
			node.Error = a.Err.Error()
		}
		own.Nodes, own.Items = append(own.Nodes, node), append(own.Items, a.Value.Items...)
		own.Notes = appendNotes(own.Notes, a.Node.Name, a.Value.Notes)
		own.Unprobed = appendNotes(own.Unprobed, a.Node.Name, a.Value.Unprobed)
		own.Limits = appendNotes(own.Limits, a.Node.Name, a.Value.Limits)
		own.Advice = append(own.Advice, a.Value.Advice...)
	}
	slices.SortFunc(own.Nodes, func(x, y api.CheckedNode) int { return strings.Compare(x.Node, y.Node) })
	own.Items, own.Advice = check.MergeAcross(check.ExplainAcross(own.Items)), slices.Compact(slices.Sorted(slices.Values(own.Advice)))
	return own, nil
}

// CheckPorts implements server.HostChecker. It waits for a node that is starting.
func (b *Backend) CheckPorts(ctx context.Context) ([]api.CheckFinding, error) {
	p, err := b.parts()
	for err != nil && b.node.HasCluster() && chans.Sleep(ctx, startPollInterval) {
		p, err = b.parts()
	}
	if err != nil {
		return nil, err
	}
	f := check.Facts{Node: b.id.Name}
	b.knownPorts(p, &f)
	if err := f.CollectFilters(ctx); err != nil {
		return nil, err
	}
	if closed, ok := f.ClosedToNewNodes(); ok {
		return []api.CheckFinding{closed}, nil
	}
	return nil, nil
}

// knownPorts fills in where other nodes and clients call this node.
func (b *Backend) knownPorts(p *parts, f *check.Facts) {
	f.Listen, f.Address, f.Server = p.OfferedAddress(), p.Address(), !p.Store.Follows()
	f.TunnelPort = cmp.Or(b.cfg.Tunnel.Port, f.Listen.Port())
	p.View(func(s *ipam.State) {
		m, _ := s.Node(b.id.ID)
		f.Advertised, _ = netip.ParseAddrPort(m.Address)
	})
}

// checkSettled checks this host, again and again while the findings may be those of a change in
// progress, until settleTime has passed.
func (b *Backend) checkSettled(ctx context.Context) (api.CheckReport, error) {
	for deadline := time.Now().Add(settleTime); ; {
		_, notYet := b.parts()
		r, err := b.checkOwnHost(ctx)
		refusedByKernel := slices.ContainsFunc(r.Items, func(f api.CheckFinding) bool { return f.Code == cause.Kernel && f.Severity == api.SeverityError })
		expectsCluster := b.node.HasCluster() || b.cfg.Init
		starting := notYet != nil && expectsCluster && !refusedByKernel
		if err != nil || !starting && !check.MaySettle(r.Items) || time.Now().After(deadline) || !chans.Sleep(ctx, settleInterval) {
			return r, err
		}
	}
}

// checkOwnHost collects the facts of this host, sends the probes, and judges both.
func (b *Backend) checkOwnHost(ctx context.Context) (api.CheckReport, error) {
	b.checking.Lock()
	defer b.checking.Unlock()
	ctx = hoststate.WithOneListing(ctx)
	p, notYet := b.parts()
	status, err := b.node.Status(ctx)
	if err != nil {
		return api.CheckReport{}, err
	}
	g := given(b.cfg)
	g.Node = b.id.Name
	askContainerd(ctx, &g)
	if notYet == nil {
		notYet = p.Removed() // the other nodes no longer answer this one, which says nothing about them
	}
	if notYet != nil {
		g.Status = slices.DeleteFunc(status.Checks, func(c api.Check) bool {
			return c.State != api.Err || !cause.KindOf(c.Name).Is(cause.BeforeStart)
		})
		g.Unsent = []check.Unsent{{Reason: notYet.Error()}}
		if !b.node.HasCluster() {
			addWaiting(ctx, b.cfg, b.node.LocalAddress(), b.waitReason(notYet), &g)
		}
		f, err := collect(ctx, b.cfg, g)
		return report(f), err
	}
	g.Status = status.Checks
	b.known(ctx, p, &g)
	probes := b.openMesh(ctx, p, p.probedNetwork())
	defer probes.close(ctx)
	g.Temporary = probes.sources()
	results, peers := make(chan []check.Probe, 1), slices.Clone(g.Peers) // Collect writes to its own
	go func() { results <- probes.probeAll(ctx, peers) }()
	ports := make(chan []api.PortForward, 1)
	go func() {
		all, _ := b.node.PortForwards(ctx, api.PortForwardQuery{Probe: true}) // it fails only before the node has its parts
		ports <- all
	}()
	f, err := collect(ctx, b.cfg, g)
	f.Probes, f.NameConflicts = <-results, b.nameConflicts()
	f.PortForwards, f.ExitReport = <-ports, b.checkExits(ctx, p)
	records := b.recordReport(p)
	f.RecordWarnings = records.Warnings
	f.Unsent, f.FormerNodes = probes.unsent, b.formerNodes(ctx, p)
	r := report(f)
	r.Advice = slices.Concat(r.Advice, p.Advice(ctx, status), openDockerNetworks(p), check.NameNotes(f.NameConflicts), records.Notes)
	return r, err
}

// given is what a configuration and its data directory say.
func given(cfg config.Config) check.Given {
	saved, err := reach.SavedSubnets(filepath.Join(cfg.DataDir, reach.PathsFile))
	var doubts []string
	if err != nil {
		doubts = []string{"saved subnets: " + err.Error()}
	}
	containerd := check.Containerd{Address: cfg.Containerd.Address, DockerFix: hint.DockersContainerd(cfg.Containerd.Address, cfg.Docker.Address)}
	return check.Given{Facts: check.Facts{
		Saved: saved, Doubts: doubts, Unmatched: membership.UnmatchedSettings(&cfg),
		Bridge: cfg.Bridge, Masquerade: cfg.Masquerade, Routed: cfg.AttachMode() == ipam.ModeRouted,
		Machine: check.Machine{
			DataDir: cfg.DataDir, Containerd: containerd,
			HoldOff: !cfg.Hold.Enabled, FastPath: cfg.FastPath, TunnelInterface: cfg.Tunnel.Interface,
		},
	}}
}

func report(f check.Facts) api.CheckReport {
	r := api.CheckReport{
		Node: f.Node, Time: time.Now(), Nodes: []api.CheckedNode{{Node: f.Node}},
		Items: check.Judge(f), Limits: f.Limits,
		Advice: slices.Concat(f.KernelAdvice(), f.StatusAdvice(), f.PortAdvice()),
	}
	for _, u := range f.Unsent {
		r.Unprobed = append(r.Unprobed, u.String())
	}
	r.Notes = slices.Concat(f.Doubts, r.Limits, r.Unprobed)
	return r
}

// appendNotes appends another node's notes, each after that node's name.
func appendNotes(all []string, node string, notes []string) []string {
	for _, note := range notes {
		all = append(all, node+": "+note)
	}
	return all
}

// askContainerd fills in whether containerd answers, and its version.
func askContainerd(ctx context.Context, g *check.Given) {
	c, err := events.New(events.Config{Address: g.Machine.Containerd.Address})
	if err != nil {
		g.Machine.Containerd.Down = "containerd: " + err.Error()
		return
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, nowTimeout)
	defer cancel()
	g.Machine.Containerd.Version, err = c.Version(ctx)
	g.Machine.Containerd.PID = c.ServerPID()
	if err != nil {
		g.Machine.Containerd.Down = err.Error()
	}
}

// known fills in what a member knows.
func (b *Backend) known(ctx context.Context, p *parts, g *check.Given) {
	g.Member, g.Wants, g.Gateway = true, p.Routes.Wants(), p.Subnet.Gateway()
	g.Routed, g.MACs = p.Subnet.Mode == ipam.ModeRouted, map[netip.Addr]string{}
	g.DNS = p.dnsServer()
	endpoints := p.Directory.Endpoints()
	for _, e := range endpoints {
		g.MACs[e.Address] = e.MAC
		for _, r := range publish.Ranges(e.Ports) {
			if !r.ServesIPv4() {
				continue
			}
			g.Published = append(g.Published, check.Published{Who: e.Key.String(), Name: e.Name, Address: e.Address, HostIfname: e.HostIfname, Range: r})
		}
	}
	g.Docker = b.dockerFacts(ctx, p, endpoints)
	g.Members, g.Sidecars = endpoints, p.Directory.DetachedSidecars()
	g.Names = containerNames(endpoints, g.Facts)
	g.Placements, g.Adopted = p.Networks.Placements(), p.Networks.Projects().Adopted
	b.knownPorts(p, &g.Facts)
	g.Takeover, g.Clients = p.TakeoverHint(), p.clients()
	g.OutOfRaft = p.OutOfRaft()
	p.View(func(s *ipam.State) { g.Containers = interfacesOf(s, endpoints, g.DNS) })
	if up, changed, err := p.Agent.Containerd(); !up && err != nil {
		g.Machine.Containerd.Down = fmt.Sprintf("%v (for %s)", err, time.Since(changed).Round(time.Second))
	}
	if p.Hold != nil {
		if s := p.Hold.Status(); !s.Working {
			g.Machine.Ptrace = s.Reason
		}
	}
	if g.Wants.Complete { // an agent that has just started may not know all subnets yet
		p.View(func(s *ipam.State) { g.Subnets, g.Sources = subnetsOf(s), sourcesOf(s, b.id.ID) })
	}
	var probed monitor.Snapshot
	g.Peers, probed = b.askPeers(ctx, p, g.Wants)
	g.Tunnels, g.Callers = p.Ways.Findings(g.Wants.Peers, probed), p.Ways.Callers
	g.IPv6 = b.knownIPv6(p)
	var silent []string
	for _, q := range g.Peers {
		if q.Silent != "" {
			silent = append(silent, q.Name)
		}
	}
	if reason := p.Undecided(silent); reason != "" { // the agent's own answer may be from before it knew
		g.Status = append(slices.DeleteFunc(g.Status, func(c api.Check) bool { return c.Name == api.CheckLeader }),
			api.Check{Name: api.CheckLeader, State: api.Warn, Reason: reason})
	}
}

// subnetsOf are all subnets that nodes have or had.
func subnetsOf(s *ipam.State) (out []netip.Prefix) {
	for sub := range s.Subnets() {
		out = append(out, sub.Prefix)
	}
	return out
}

// sourcesOf returns the allowed sources of the networks in which a node has a subnet.
func sourcesOf(s *ipam.State, id ipam.NodeID) (out []check.NetworkSources) {
	for sub := range s.SubnetsOf(id) {
		out = append(out, check.NetworkSources{Name: sub.Network, AllowFrom: s.AllowFrom(sub.Network)})
	}
	return out
}
