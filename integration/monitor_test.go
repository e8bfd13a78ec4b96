//go:build release

package integration

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"stellar.io/stellar/api"
)

// twoHomes is a public server and two machines behind different NATs. Each has a container app-NAME.
type twoHomes struct {
	server, b, c *node
	site         *lanSite // of b
	address      map[*node]string
}

// addresses returns those of the machines' containers, sorted.
func (h *twoHomes) addresses(of ...*node) (list []string) {
	for _, m := range of {
		list = append(list, h.address[m])
	}
	slices.Sort(list)
	return list
}

// sees waits until `node ls` shows another machine as "STATUS PATH MACHINE", with a round trip.
func (m *node) sees(other *node, want string) {
	m.t.Helper()
	m.eventually(fmt.Sprintf("%s sees %s as %s", m.name, other.name, want), func() error {
		var list struct{ Items []api.Node }
		if err := json.Unmarshal([]byte(m.cli("node", "ls", "-o", "json")), &list); err != nil {
			return err
		}
		for _, n := range list.Items {
			if n.Name == other.name && n.Status+" "+n.Path+" "+n.Machine == want && n.RoundTripMs > 0 && n.LastAnswerMs > 0 {
				return nil
			}
		}
		return fmt.Errorf("%+v", list.Items)
	})
}

// startTwoHomes forms the cluster, with the labels on each container. All three hosts drop what
// they do not know.
func startTwoHomes(t testing.TB, o nodeOptions, labels ...string) *twoHomes {
	t.Helper()
	in := newLab(t)
	h := &twoHomes{site: in.newSite(10), address: map[*node]string{}}
	h.server, h.b, h.c = in.newNode(o).atPublic(1), in.newNode(o).atSite(h.site, 12), in.newNode(o).atSite(in.newSite(20), 13)
	for _, m := range []*node{h.server, h.b, h.c} {
		m.host.Run(t, "nft", `table inet filter { chain input { type filter hook input priority 0; policy drop;
			ct state established,related accept; iifname lo accept; meta l4proto { tcp, udp } th dport { 53, 9640 } accept; }; }`)
		if m == h.server {
			m.startAgent("--init")
			m.awaitReady()
		} else {
			m.startAgent()
			m.joinAt(h.server, "192.0.2.1")
		}
		h.address[m] = m.serve("app-"+m.name, labels...).Address
	}
	h.server.sees(h.b, "ready tunnel alive")
	h.server.sees(h.c, "ready tunnel alive")
	h.b.sees(h.server, "ready tunnel alive")
	h.b.sees(h.c, "ready relay alive")
	return h
}
