package integration

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/testx/scenario"
)

// publicSocket is a port that a client on the internet can dial.
type publicSocket struct {
	proto   string
	address netip.AddrPort
}

// publicViews compares `stellar port ls --public` on each node with what probes from the internet reach.
func (c *scenarioCluster) publicViews(now *observation) (out []expectation) {
	w := now.world
	if w.Old || w.Fault.Kind != "" {
		return nil
	}
	for _, node := range w.Members() {
		m := c.nodes[node]
		out = append(out, expectation{text: "the public ports according to " + m.name, probe: func() error {
			listed, err := m.publicSockets()
			if err != nil {
				return err
			}
			return now.internetReachesExactly(listed)
		}})
	}
	return out
}

// publicSockets returns the sockets that are open for the stranger, according to a node's view.
func (m *scenarioNode) publicSockets() (sockets []publicSocket, err error) {
	out, err := m.run("port", "ls", "--public", "-o", "json")
	if err != nil {
		return nil, err
	}
	var view api.PublicView
	if err := json.Unmarshal([]byte(out), &view); err != nil {
		return nil, fmt.Errorf("%w in %q", err, out)
	}
	if len(view.Gaps) > 0 {
		return nil, fmt.Errorf("the view is incomplete: %+v", view.Gaps)
	}
	for _, item := range view.Items {
		admitsStranger := item.AllowFrom == "" || strings.Contains(string(item.AllowFrom), routerAddress)
		if item.Inactive != "" || !admitsStranger {
			continue
		}
		for _, address := range item.Addresses {
			for offset := range max(item.Count, 1) {
				sockets = append(sockets, publicSocket{item.Protocol, netip.AddrPortFrom(address, uint16(item.HostPort)+uint16(offset))})
			}
		}
	}
	return sockets, nil
}

// internetReachesExactly probes each listed socket and each port of the model from the internet. It returns an error
// unless exactly the listed sockets answer.
func (o *observation) internetReachesExactly(listed []publicSocket) error {
	var probes []expectation
	for _, s := range listed {
		if o.isBehindHomeRouter(s.address.Addr()) {
			continue
		}
		probes = append(probes, expectation{text: fmt.Sprint(s, " is listed"), probe: func() error { return o.answersStranger(s, 2*time.Second) }})
	}
	for _, p := range o.world.Paths() {
		if p.From.Kind != scenario.FromInternet || p.At != scenario.AtPublic {
			continue
		}
		s := publicSocket{p.Proto, o.target(p)}
		if !slices.Contains(listed, s) {
			probes = append(probes, expectation{text: fmt.Sprint(s, " is not listed"), probe: func() error { return o.isClosed(p, "?") }})
		}
	}
	return errors.Join(probeAll(probes)...)
}

// isBehindHomeRouter reports whether an address is the global IPv6 address of a node at home. The home's router drops
// connections to that address, and the view says that it cannot see such a firewall.
func (o *observation) isBehindHomeRouter(address netip.Addr) bool {
	return slices.ContainsFunc(o.world.Members(), func(node int) bool {
		return !o.world.Dialable(node) && o.hostAddress(node, scenario.AtPublic, true) == address
	})
}

// answersStranger returns an error unless a socket answers a probe from the internet.
func (o *observation) answersStranger(s publicSocket, timeout time.Duration) error {
	request := map[string]string{"udp": "?"}[s.proto]
	reply, err := o.sources[scenario.Source{Kind: scenario.FromInternet}].exchange(s.proto, s.address, request, timeout)
	if reply == "" {
		return errors.Join(errors.New("it does not answer"), err)
	}
	return nil
}
