package diagnose

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/config"
	"stellar.io/stellar/internal/diagnose/check"
	"stellar.io/stellar/internal/hold"
	"stellar.io/stellar/internal/membership"
	"stellar.io/stellar/internal/publish"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
)

const (
	// checkTimeout is how long another node may take to check itself.
	checkTimeout = 20 * time.Second
	// nowTimeout is how long another agent may take to say that it is there: longer than
	// a busy machine's pause, shorter than an operator's patience.
	nowTimeout = 3 * time.Second
	// nowMost bounds for how long all of them together are asked.
	nowMost = 8 * time.Second
)

// CheckHost implements server.HostChecker.
func (b *Backend) CheckHost(ctx context.Context, allNodes bool) (api.CheckReport, error) {
	b.checking.Lock()
	own, err := b.checkOwnHost(ctx)
	b.checking.Unlock()
	if err != nil {
		return own, err
	}
	p, notYet := b.parts()
	if _, forwarded := server.Forwarded(ctx); !allNodes || forwarded || notYet != nil {
		return own, nil
	}
	for _, a := range membership.AskPeers(ctx, p, checkTimeout, func(ctx context.Context, c *client.Client) (api.CheckReport, error) { return c.CheckHost(ctx, false) }) {
		node := api.CheckedNode{Node: a.Node.Name}
		if a.Err != nil {
			node.Error = a.Err.Error()
		}
		own.Nodes, own.Items = append(own.Nodes, node), appendFindings(own.Items, a.Value.Items)
		for _, note := range a.Value.Notes {
			own.Notes = append(own.Notes, a.Node.Name+": "+note)
		}
	}
	slices.SortFunc(own.Nodes, func(x, y api.CheckedNode) int { return strings.Compare(x.Node, y.Node) })
	return own, nil
}

// checkOwnHost collects the facts of this host and judges them.
func (b *Backend) checkOwnHost(ctx context.Context) (api.CheckReport, error) {
	status, err := b.node.Status(ctx)
	if err != nil {
		return api.CheckReport{}, err
	}
	g := given(b.cfg)
	g.Node, g.Status = b.id.Name, status.Checks
	askContainerd(ctx, &g)
	if p, err := b.parts(); err == nil {
		b.known(ctx, p, &g)
	} else {
		g.Status = nil // it waits for something, and says so itself
	}
	f, err := collect(ctx, b.cfg, g)
	if err != nil {
		return api.CheckReport{}, err
	}
	f.NameConflicts = b.nameConflicts()
	return report(f), nil
}

// given is what a configuration says.
func given(cfg config.Config) check.Given {
	return check.Given{
		Bridge: cfg.Bridge, Masquerade: cfg.Masquerade, DataDir: cfg.DataDir, Containerd: check.Containerd{Address: cfg.Containerd.Address},
		HoldOff: !cfg.Hold.Enabled, Ptrace: hold.Permitted(), Routed: cfg.AttachMode() == ipam.ModeRouted,
	}
}

func report(f check.Facts) api.CheckReport {
	return api.CheckReport{Node: f.Node, Time: time.Now(), Items: check.Judge(f), Nodes: []api.CheckedNode{{Node: f.Node}}, Notes: f.Doubts}
}

// askContainerd fills in whether containerd answers, and its version.
func askContainerd(ctx context.Context, g *check.Given) {
	c, err := events.New(events.Config{Address: g.Containerd.Address})
	if err != nil {
		g.Containerd.Down = "containerd: " + err.Error()
		return
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, nowTimeout)
	defer cancel()
	g.Containerd.Version, err = c.Version(ctx)
	g.Containerd.PID = c.ServerPID()
	if err != nil {
		g.Containerd.Down = err.Error()
	}
}

// known fills in what a member knows.
func (b *Backend) known(ctx context.Context, p *Parts, g *check.Given) {
	g.Member, g.Wants, g.Gateway = true, p.Wants(), p.Subnet.Gateway()
	g.Routed, g.MACs = p.Subnet.Mode == ipam.ModeRouted, map[netip.Addr]string{}
	if b.cfg.DNS.Enabled {
		g.DNS = p.Gateway
	}
	for _, e := range p.Agent.Endpoints() {
		g.MACs[e.Address] = e.MAC
		for _, r := range publish.Ranges(e.Ports) {
			g.Published = append(g.Published, check.Published{Who: e.Key.String(), Address: e.Address, HostIfname: e.HostIfname, Range: r})
		}
		if conf := e.ResolvConf; conf.State == agent.ResolvConfFailed {
			g.ResolvConfs = append(g.ResolvConfs, check.ResolvConf{Who: e.Key.String(), Name: e.Name, Reason: conf.Reason, Remedy: conf.Remedy})
		}
		if e.State == agent.StateAttached && e.PID != 0 {
			g.Insides = append(g.Insides, check.Inside{
				Who: e.Key.String(), Ifname: e.Ifname, HostIfname: e.HostIfname, Address: e.Address, MAC: e.MAC, Out: e.DefaultRoute, PID: e.PID, NetNS: e.NetNS,
			})
		}
	}
	g.Address, g.Tunnels = p.Address, p.Tunnels(g.Wants.Peers)
	if up, changed, err := p.Agent.Containerd(); !up && err != nil {
		g.Containerd.Down = fmt.Sprintf("%v (for %s)", err, time.Since(changed).Round(time.Second))
	}
	if p.Hold != nil {
		if s := p.Hold.Status(); !s.Working && g.Ptrace == "" {
			g.Ptrace = s.Reason
		}
	}
	if g.Wants.Complete { // an agent that has just started may not know all subnets yet
		p.View(func(s *ipam.State) { g.Subnets, g.Sources = subnetsOf(s), sourcesOf(s, b.id.ID) })
	}
	g.Peers = p.askPeers(ctx, g.Wants)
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

// askPeers asks the agents of all other members what time it is.
func (p *Parts) askPeers(ctx context.Context, w routes.Wants) []check.Peer {
	ctx, cancel := context.WithTimeout(ctx, nowMost)
	defer cancel()
	var mu sync.Mutex // guards out
	var out []check.Peer
	p.EachPeer(func(m ipam.Node) {
		q := peerOf(m.Name, m.Address, w)
		if p.Address.IsValid() && q.Address.IsValid() && ctx.Err() == nil {
			q.Asked = true
			ctx, cancel := context.WithTimeout(ctx, nowTimeout)
			defer cancel()
			before := time.Now()
			there, macs, err := p.RelayTo(ctx, m.ID, m.Address).Now(ctx)
			took := time.Since(before)
			switch code := api.CodeOf(err); {
			case err == nil:
				q.Ahead, q.Within, q.MACs = there.Sub(before.Add(took/2)), took/2, macs
			case code == api.CodeUnreachable || code == api.CodeTimeout:
				q.Silent, q.Closed = err.Error(), check.Closed(ctx, q.Address)
			} // an older agent answers, and does not know the question
		}
		mu.Lock()
		defer mu.Unlock()
		out = append(out, q)
	})
	slices.SortFunc(out, func(a, b check.Peer) int { return strings.Compare(a.Name, b.Name) })
	return out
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
		out = append(out, check.NetworkSources{Name: sub.Network, AllowFrom: s.AllowFrom(sub.Network), Internal: s.Access(sub.Network).Internal})
	}
	return out
}

// peerOf is a member with its subnets.
func peerOf(name, address string, w routes.Wants) check.Peer {
	q := check.Peer{Name: name}
	q.Address, _ = netip.ParseAddrPort(address) // without one it is not asked
	for _, r := range w.Peers {
		switch {
		case r.Node != name || r.Quarantined:
		case slices.ContainsFunc(w.Others, r.Subnet.Overlaps):
			q.Others = append(q.Others, r.Subnet)
		default:
			q.Subnet, q.Tunnel = r.Subnet, r.Path == routes.Tunnel || r.Path == routes.Relay
		}
	}
	return q
}
