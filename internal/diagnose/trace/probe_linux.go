package trace

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/nsx"
	"stellar.io/stellar/internal/linux/ping"
)

const (
	// Probes is how many small packets are sent.
	Probes = 20
	// probeEvery is their interval, probeWait the timeout of each.
	probeEvery = 5 * time.Millisecond
	probeWait  = 500 * time.Millisecond
	// sizeWait is how long an answer to a large packet is waited for, sizeTries how often
	// one is sent before it counts as lost.
	sizeWait  = 300 * time.Millisecond
	sizeTries = 2
	// maxSlack bounds what a long round trip adds to each wait.
	maxSlack = 600 * time.Millisecond
	// leastMTU is what IPv4 asks of every link.
	leastMTU = 68
)

// Probe sends ICMP echo requests from the namespace ns (-1: the process's own) under
// the address from, and finds out the largest packet that is answered without being
// cut to pieces. mtu is that of the sender's route, and rtt the expected round trip, 0 on a link.
// There it takes up to about 8 s.
func Probe(ctx context.Context, ns int, from, to netip.Addr, mtu int, rtt time.Duration) (api.TraceProbe, error) {
	out := api.TraceProbe{MTU: mtu}
	var s *ping.Socket
	open := func() (err error) {
		s, err = ping.OpenFor(to, true)
		return err
	}
	var err error
	if ns < 0 {
		err = open()
	} else {
		err = nsx.Do(netns.NsHandle(ns), open)
	}
	if err != nil {
		return out, fmt.Errorf("probe: %w", err)
	}
	defer s.Close()
	if from.IsValid() {
		if err := s.Bind(from); err != nil {
			return out, fmt.Errorf("probe: %w", err)
		}
	}
	slack := min(2*rtt, maxSlack)
	var times []time.Duration
	small := ping.Options{Target: to, Count: Probes, Interval: probeEvery, Wait: probeWait + slack, Size: leastMTU - ping.Overhead}
	err = s.Run(ctx, small, func(r ping.Result) error {
		out.Sent++
		if r.OK() {
			times = append(times, r.RTT)
		}
		return nil
	})
	if err := cmp.Or(err, ctx.Err()); err != nil {
		return out, fmt.Errorf("probe: %w", err)
	}
	out.Received = len(times)
	if out.Received == 0 {
		return out, nil
	}
	slices.Sort(times)
	out.RTT = float64(times[len(times)/2].Microseconds()) / 1000
	tries := sizeTries + int(2*slack/sizeWait) // long paths lose packets
	out.PathMTU, err = s.PathMTU(ctx, ping.MTUOptions{Target: to, Expected: mtu, Tries: tries, Interval: probeEvery, Wait: sizeWait + slack})
	return out, cmp.Or(err, ctx.Err())
}

// Counters reads what has passed the interfaces of this node's part, from the local
// end to the wire. An interface that is not there is left out.
func Counters(f *Facts, p Place) []api.TraceCounter {
	var out []api.TraceCounter
	read := func(ns int, dev, name string, towards bool) {
		if dev == "" {
			return
		}
		c, err := nlx.Dial(netns.NsHandle(ns), unix.NETLINK_ROUTE)
		if err != nil {
			return
		}
		defer c.Close()
		l, err := c.LinkByName(dev)
		if err != nil {
			return
		}
		n := api.TraceCounter{Name: name, Leave: l.Statistics.RxPackets, Enter: l.Statistics.TxPackets}
		if !towards { // what leaves is what this interface sends
			n.Leave, n.Enter = n.Enter, n.Leave
		}
		out = append(out, n)
	}
	if p.NS >= 0 {
		read(p.NS, p.Ifname, p.Ifname+" in "+f.Local.String(), false)
	}
	read(-1, p.HostIfname, p.HostIfname+" on "+f.Node, true)
	if !f.SameNode {
		if p.HostIfname != "" && !f.Routed {
			read(-1, f.BridgeName, f.BridgeName+" on "+f.Node, true)
		}
		read(-1, f.Uplink().Name, f.Uplink().Name+" on "+f.Node, false)
	}
	return out
}
