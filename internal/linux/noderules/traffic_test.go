package noderules

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"testing"

	"golang.org/x/sys/unix"
)

// TestUpdateUnderTraffic adds and removes a network and a peer many times, which changes most interval sets. Meanwhile it
// sends packets whose verdict is the same before and after each change. None of them may get another verdict.
// The kernel job "rules" runs this test on the kernels that activate rules before set elements.
func TestUpdateUnderTraffic(t *testing.T) {
	t.Parallel()
	const rounds = 10
	allowed := []packet{
		{in: "eth0", from: "10.223.1.1", to: "10.223.0.2", port: 80},       // from a member
		{in: "stellar0", from: "10.208.0.2", to: "10.223.64.1", port: 80},  // through a grant
		{in: "veth-first", from: "10.223.0.2", to: "10.223.2.1", port: 80}, // into the tunnel
	}
	forbidden := []packet{
		{in: "veth-first", from: "10.223.0.2", to: "10.223.64.1", port: 80}, // between networks
		{in: "eth0", from: "10.223.2.2", to: "10.223.0.2", port: 80},        // outside the tunnel
	}
	allowed, forbidden = append(allowed, allowed[1].overIPv6()), append(forbidden, forbidden[0].overIPv6())
	packets := slices.Concat(allowed, forbidden)

	small, large := mixedHost(), mixedHost()
	small.ClusterIPv6, large.ClusterIPv6 = true, true
	addNetworks(&large, 1)
	large.Networks.Grants = append(large.Networks.Grants, Grant{From: large.Range, To: large.Networks.Named[0].Prefix, Protocol: unix.IPPROTO_TCP, Port: 80})
	peer := prefixes("10.208.32.0/22")
	large.TunnelFrom, large.Ingress.Members = slices.Concat(large.TunnelFrom, peer), slices.Concat(large.Ingress.Members, peer)

	r := newRouter(t, mixedLinks)
	for number := range packets {
		r.Run(t, "nft", fmt.Sprintf("add rule inet observer record tcp sport %d counter", number))
	}
	w := startWriter(t, r.NetNS, small)
	stop := r.flood(t, packets)
	for range rounds {
		mustUpdate(t, w, func(n *Node) { *n = large })
		mustUpdate(t, w, func(n *Node) { *n = small })
	}
	sent := stop()

	counters := regexp.MustCompile(`counter packets (\d+)`).FindAllStringSubmatch(r.Run(t, "nft", "list chain inet observer record"), -1)
	for number, p := range packets {
		want := 0
		if slices.Contains(allowed, p) {
			want = sent
		}
		if got := counters[number][1]; got != strconv.Itoa(want) {
			t.Errorf("%+v: %s of %d packets have passed, want %d", p, got, sent, want)
		}
	}
}

func (p packet) overIPv6() packet {
	p.ipv6 = true
	return p
}

// flood sends the packets in turn until stop is called. stop returns how often each packet was sent, which is at least once.
func (r router) flood(t *testing.T, packets []packet) (stop func() int) {
	ctx, cancel := context.WithCancel(t.Context())
	var sender sync.WaitGroup
	t.Cleanup(sender.Wait)
	sent := 0
	sender.Go(func() {
		for ; sent == 0 || ctx.Err() == nil; sent++ {
			for number, p := range packets {
				if _, err := unix.Write(r.taps[p.in], p.frame(number)); err != nil {
					t.Errorf("send %+v: %v", p, err)
					return
				}
			}
		}
	})
	return func() int {
		cancel()
		sender.Wait()
		return sent
	}
}
