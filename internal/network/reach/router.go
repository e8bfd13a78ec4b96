package reach

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/internal/linux/ping"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
)

const (
	// routerPause is between two looks whether the router passes packets on, routerAgain after
	// one that failed: a single loss is no verdict.
	routerPause, routerAgain = 5 * time.Second, time.Second
	// routerSample bounds how many nodes a look asks.
	routerSample = 8
	routerWait   = time.Second
)

// keepRouter tells the others which router this node's configuration names, and looks whether
// that passes packets on, until ctx ends.
func (w *Ways) keepRouter(ctx context.Context) error {
	told, fails := "", 0
	for ok := replica.AwaitCatchUp(ctx, w.cluster); ok; {
		if err := w.nameRouter(ctx); err != nil {
			if told != err.Error() {
				told = err.Error()
				w.log.Warn("cannot publish this node's router, will retry", "err", err)
			}
		}
		pause := routerPause
		found := w.tryRouter(ctx)
		if fails++; len(found) == 0 {
			fails = 0
		} else if fails < 3 {
			found, pause = nil, routerAgain
		}
		w.mu.Lock()
		w.router = found
		w.mu.Unlock()
		ok = chans.Wait(ctx, chans.TickWithin(pause))
	}
	return nil
}

// nameRouter has the cluster's state say what the configuration says. What an operator has
// set stays where the configuration is silent.
func (w *Ways) nameRouter(ctx context.Context) error {
	var was netip.Addr
	var configured bool
	w.cluster.View(func(s *ipam.State) { was, configured = s.RouterOf(w.cfg.Self) })
	if w.cfg.Router == was && configured == was.IsValid() || !w.cfg.Router.IsValid() && !configured {
		return nil
	}
	value := ipam.RouterValue(w.cfg.Router, true)
	if err := w.cluster.Propose(ctx, ipam.Set{Key: ipam.SettingRouter + string(w.cfg.Self), Value: value}); err != nil {
		return err
	}
	w.log.Info("this node's router is as configured", "router", w.cfg.Router)
	return nil
}

// behind is a node that is reached by the router.
type behind struct {
	name       string
	host       netip.Addr // its host's, in its subnet
	link, port netip.AddrPort
	subnet     netip.Prefix
}

// tryRouter sends packets from this node's subnet to those of others, by the router. An answer
// proves both ways.
func (w *Ways) tryRouter(ctx context.Context) []cause.Finding {
	var router netip.Addr
	var others []behind
	w.cluster.View(func(s *ipam.State) {
		if router = routes.RouterOf(s, w.cfg.Self); router.IsValid() {
			others = behindRouter(s, w.cfg.Self)
		}
	})
	rand.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	var silent []behind
	answered := false
	for _, o := range others[:min(len(others), routerSample)] {
		switch passes, err := w.passes(ctx, o); {
		case err != nil:
			w.log.Debug("it is not known whether the router passes packets on", "err", err)
			return nil
		case passes:
			answered = true
		default:
			silent = append(silent, o)
		}
	}
	return judgeRouter(router, silent, answered, func(o behind) bool { return alive(ctx, o.port) })
}

// behindRouter returns those that a node reaches by its router.
func behindRouter(s *ipam.State, self ipam.NodeID) (out []behind) {
	for _, p := range routes.PeersOf(s, self) {
		if p.Path != routes.Router || p.Quarantined {
			continue
		}
		m, _ := s.NodeByName(p.Node)
		sub, _ := s.SubnetIn(ipam.DefaultNetwork, m.ID)
		at, _ := netip.ParseAddrPort(m.Address)
		out = append(out, behind{name: p.Node, host: HostAddress(sub), link: netip.AddrPortFrom(p.Address, at.Port()), port: at, subnet: p.Subnet})
	}
	return out
}

// passes reports whether a packet gets to a node's subnet, and its answer back.
func (w *Ways) passes(ctx context.Context, o behind) (bool, error) {
	s, err := ping.Open(false)
	if err != nil {
		return false, err
	}
	defer s.Close()
	if err := s.Bind(w.cfg.Source); err != nil && !errors.Is(err, syscall.EADDRNOTAVAIL) { // a routed node without a tunnel has no address there
		return false, err
	}
	passes := false
	err = s.Run(ctx, ping.Options{Target: o.host, Count: 2, Interval: 100 * time.Millisecond, Wait: routerWait}, func(r ping.Result) error {
		passes = passes || r.OK() || r.From == o.link.Addr() // its host says that it has no such address: it was there
		return nil
	})
	return passes, err
}

// alive reports whether a node's host takes or refuses a connection.
func alive(ctx context.Context, at netip.AddrPort) bool {
	ctx, cancel := context.WithTimeout(ctx, routerWait)
	defer cancel()
	c, err := (&net.Dialer{}).DialContext(ctx, "tcp", at.String())
	if err == nil {
		c.Close()
	}
	return err == nil || errors.Is(err, syscall.ECONNREFUSED)
}

// judgeRouter says whose subnets the router does not lead to. Nodes that are off are not its
// fault: up tells.
func judgeRouter(router netip.Addr, silent []behind, answered bool, up func(behind) bool) []cause.Finding {
	i := slices.IndexFunc(silent, up)
	switch {
	case len(silent) == 0 || i < 0 && answered:
		return nil
	case i < 0:
		return []cause.Finding{{
			Code: cause.Router, Subject: router.String(), Message: fmt.Sprintf("no node answers through the router %s, at its host address or in its subnet", router),
			Mend: "ping " + router.String() + "; the router must be up and forwarding: sysctl net.ipv4.ip_forward",
		}}
	}
	o := silent[i]
	return []cause.Finding{{
		Code: cause.Router, Subject: o.name, Message: fmt.Sprintf("the router %s does not forward packets to and from %s of node %s, although the node is up", router, o.subnet, o.name),
		Mend: "give the router the routes that `stellar route export` prints",
	}}
}
