package tunnel

import (
	"fmt"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

// TestStuckNATEntry: the router of a home has an untranslated entry for the tunnel's flow. The node
// connects from another port, through a firewall that opens only the device's, and still accepts
// handshakes at the device's port.
func TestStuckNATEntry(t *testing.T) {
	need.Programs(t, "ping", "nft")
	sites := testx.NewSites(t, 2, 0)
	router := sites.Routers[0]
	home, server, laptop := openEnd(t, sites.Hosts[0], "172.16.0.1"), openEnd(t, sites.Hosts[1], "172.16.4.1"), openEnd(t, router, "172.16.8.1")
	router.Run(t, "nft", "insert rule ip home out udp sport 9640 accept")
	for _, e := range []*end{home, server} {
		e.host.Run(t, "nft", "add table ip host; add chain ip host nat { type nat hook postrouting priority 100; }; "+
			"add chain ip host in { type filter hook input priority 0; }; add rule ip host in ct state new udp dport != 9640 drop")
		e.host.Run(t, "ip", "route", "add", "172.16.0.0/12", "dev", e.name)
	}
	toServer := Peer{Node: "server", Key: server.Public(), At: at("192.0.2.2"), Subnets: subnet("172.16.4.0/22"), Used: true, Behind: true}
	server.set(Peer{Node: "home", Key: home.Public(), Subnets: subnet("172.16.0.0/22"), Used: true})
	home.set(toServer, Peer{Node: "laptop", Key: laptop.Public(), Subnets: subnet("172.16.8.0/22")})
	for _, e := range [][2]*end{{home, server}, {server, home}} {
		waitFor(t, fmt.Sprint("a reply from ", e[1].cfg.Address), func() bool {
			_, err := e[0].host.Output("ping", "-c1", "-W1", e[1].cfg.Address.String())
			return err == nil
		})
	}
	laptop.set(Peer{Node: "home", Key: home.Public(), At: at("192.168.1.2"), Subnets: subnet("172.16.0.0/22"), Used: true})
	waitFor(t, "a handshake at the device's port", func() bool { return laptop.Alive(home.Public(), time.Now()) })
}

// TestSourcePorts: a short outage changes no port. In a long one, the likeliest endpoint is dialled
// from new ports and from the device's. A peer that dials this node is always answered from the same port.
func TestSourcePorts(t *testing.T) {
	t.Parallel()
	for _, endpoints := range [][]string{nil, {"192.0.2.1"}, {"192.0.2.1", "192.0.2.2"}, {"192.0.2.1", "192.0.2.2", "192.0.2.3", "192.0.2.4"}} {
		var a attempt
		p, used := Peer{At: at(endpoints...), Used: true}, map[sourcePort]bool{}
		for range 30 {
			to := a.dial(p, has{}, time.Time{})
			port := a.sourcePort(p)
			if port != samePort && (a.tries <= quickTries || len(p.At) == 0) {
				t.Errorf("%v: dial %d has source port kind %d", endpoints, a.tries, port)
			}
			used[port] = used[port] || len(p.At) > 0 && to == p.At[0]
		}
		if len(p.At) > 0 && (!used[newPort] || !used[devicePort]) {
			t.Errorf("%v: the first endpoint was dialled from %v", endpoints, used)
		}
	}
}
