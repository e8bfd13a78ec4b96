package netsetup

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/linux/noderules"
	"stellar.io/stellar/internal/linux/portforward"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/nftsave"
	"stellar.io/stellar/internal/testx/wait"
)

var (
	savedInternal = NetworkSpec{Prefix: netip.MustParsePrefix("172.31.224.0/20"), Subnet: netip.MustParsePrefix("172.31.224.0/26"), Internal: true}
	savedTunnel   = prefixes("172.16.4.0/22", "172.16.8.0/22", "172.31.240.64/26", "10.1.1.0/24")
)

// savedHost is a host that uses every table and every kind of rule.
type savedHost struct {
	*bed
	web, peer, staged, db *container
}

// newSavedBed returns a host that has a second uplink and drops forwarded packets in iptables.
func newSavedBed(t *testing.T, change ...func(*Config)) *bed {
	t.Helper()
	need.Programs(t, "iptables-nft", "tc")
	b := newBed(t, append(change, func(c *Config) { c.AgentPorts, c.Tunnel = agentPorts, "stellar-wg" })...)
	b.host.Run(t, "ip", "link", "add", "eth1", "type", "veth", "peer", "name", "eth1-peer")
	return b
}

func newSavedHost(t *testing.T, mode func(*Config)) *savedHost {
	t.Helper()
	h := &savedHost{bed: newSavedBed(t, mode, func(c *Config) { c.Uplinks, c.DNS = []string{"eth1"}, true })}
	h.host.Run(t, "ip", "link", "add", dockerstate.BridgeName("left"), "type", "bridge")
	h.host.Run(t, "iptables-nft", "-P", "FORWARD", "DROP")
	h.ensure()
	h.setNetworks([]NetworkSpec{staging, savedInternal},
		Grant{From: staging.Prefix, To: savedInternal.Prefix, Protocol: unix.IPPROTO_TCP, Port: 5432},
		Grant{From: h.cfg.Network, To: staging.Prefix},
		Grant{From: savedInternal.Prefix, To: h.cfg.Network, Protocol: unix.IPPROTO_UDP})
	h.setIngress(Ingress{Members: prefixes("192.0.2.2/32"), Networks: []NetworkIngress{
		{Prefix: h.cfg.Network, AllowFrom: prefixes("10.0.0.0/8")}, {Prefix: staging.Prefix, AllowFrom: prefixes("0.0.0.0/0")}, {Prefix: savedInternal.Prefix},
	}})
	private, local := tcp(8081, 80), tcp(8082, 80)
	private.Private, local.Host = true, netip.MustParseAddr("127.0.0.1")
	h.web = h.publishes("172.16.0.2", ":80", tcp(8080, 80), udp(8080, 80), private, local)
	h.peer, h.staged, h.db = h.attach("172.16.0.3"), h.attach("172.31.240.2"), h.attach("172.31.224.2")
	agents := []netip.AddrPort{netip.MustParseAddrPort("192.0.2.254:9640"), netip.MustParseAddrPort("0.0.0.0:9640")}
	forwarded := portforward.Destination{Ports: publish.Range{Port: tcp(2222, 22), Count: 1}, Addr: netip.MustParseAddr("172.16.0.3")}
	pinned := portforward.Destination{Ports: publish.Range{Port: udp(2222, 22), Count: 1}, Addr: netip.MustParseAddr("10.9.0.2")}
	pinned.Delivery = portforward.Delivery{Addr: pinned.Addr, Bridge: "br-plain", BridgePort: "veth-plain", Masquerade: true}
	if err := h.n.SetPortForwards(t.Context(), portforward.Spec{Listeners: []portforward.Listener{{Destination: forwarded}, {Destination: pinned}}}); err != nil {
		t.Fatal(err)
	}
	_, err := h.n.RedirectDNS()
	if err := errors.Join(err, h.n.GuardNodes(agents, savedTunnel), h.n.BlockPlainFrom(savedTunnel[:3])); err != nil {
		t.Fatal(err)
	}
	return h
}

func (b *bed) load(ruleset string) {
	b.t.Helper()
	if err := nftsave.Load(b.host, ruleset); err != nil {
		b.t.Fatal(err)
	}
}

func (b *bed) tables() []string {
	b.t.Helper()
	lines, err := nftsave.Describe(b.host)
	if err != nil {
		b.t.Fatal(err)
	}
	return lines
}

// hasTables returns nil if the kernel's tables are exactly want.
func (b *bed) hasTables(want []string) error {
	got, err := nftsave.Describe(b.host)
	if diff := nftsave.Diff(want, got); err == nil && diff != "" {
		return fmt.Errorf("tables differ (-want +got):\n%s", diff)
	}
	return err
}

// TestSavedRulesetFilters: without an agent, a saved and loaded ruleset passes and drops the same
// packets as the original.
func TestSavedRulesetFilters(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		h := newSavedHost(t, mode)
		out := h.lan.Outside
		out.Run(t, "sh", "-ec", "ip route add 172.16.0.0/12 via 192.0.2.1; for a in 10.1.1.1 10.1.2.1; do ip address add $a/32 dev lan; done")
		for _, at := range []string{":80", ":9640"} {
			serve(t, out.Do, "outside", at)
		}
		serve(t, h.host.Do, "host", ":9642")
		serve(t, h.staged.in, "staged", ":80")
		serve(t, h.db.in, "db", ":5432")
		serve(t, h.db.in, "db", ":80")

		want := h.tables()
		h.load("flush ruleset\n" + nftsave.Save(t, h.host))
		if err := h.hasTables(want); err != nil {
			t.Error(err)
		}
		type namespace = func(func() error) error
		var closed []func() error
		for _, tt := range []struct {
			name                    string
			in                      namespace
			network, from, to, want string // want "": no answer
		}{
			{"same network", h.peer.in, "udp4", "", "172.16.0.2:80", "172.16.0.2 172.16.0.3"},
			{"masquerade", h.peer.in, "tcp4", "", "10.1.2.1:80", "outside 192.0.2.1"},
			{"tunnelled subnet", h.peer.in, "tcp4", "", "10.1.1.1:80", ""},
			{"tunnelled subnet from the host", h.host.Do, "tcp4", "", "10.1.1.1:80", ""},
			{"another agent", h.peer.in, "tcp4", "", "192.0.2.254:9640", ""},
			{"this agent", h.peer.in, "tcp4", "", "192.0.2.1:9642", ""},
			{"published TCP", out.Do, "tcp4", "", "192.0.2.1:8080", "172.16.0.2 192.0.2.254"},
			{"published UDP", out.Do, "udp4", "", "192.0.2.1:8080", "172.16.0.2 192.0.2.254"},
			{"published, from a neighbour", h.peer.in, "tcp4", "", "192.0.2.1:8080", "172.16.0.2 172.16.0.3"},
			{"private port, private client", out.Do, "tcp4", "10.1.2.1", "192.0.2.1:8081", "172.16.0.2 10.1.2.1"},
			{"private port, public client", out.Do, "tcp4", "", "192.0.2.1:8081", ""},
			{"host port", h.host.Do, "tcp4", "", "127.0.0.1:8082", "172.16.0.2 " + h.gateway()},
			{"host port from outside", out.Do, "tcp4", "", "192.0.2.1:8082", ""},
			{"granted port", h.staged.in, "tcp4", "", "172.31.224.2:5432", "db 172.31.240.2"},
			{"other port", h.staged.in, "tcp4", "", "172.31.224.2:80", ""},
			{"other protocol", h.staged.in, "udp4", "", "172.31.224.2:5432", ""},
			{"granted network", h.peer.in, "tcp4", "", "172.31.240.2:80", "staged 172.16.0.3"},
			{"against the grant", h.staged.in, "tcp4", "", "172.16.0.2:80", ""},
			{"internal network", h.db.in, "tcp4", "", "192.0.2.254:80", ""},
			{"allowed source", out.Do, "tcp4", "10.1.2.1", "172.16.0.2:80", "172.16.0.2 10.1.2.1"},
			{"other source", out.Do, "tcp4", "", "172.16.0.2:80", ""},
		} {
			if tt.want == "" {
				closed = append(closed, func() error {
					if got, err := callClosed(tt.in, tt.network, tt.from, tt.to); err == nil {
						return fmt.Errorf("%s: answered %q", tt.name, got)
					}
					return nil
				})
			} else if got, err := call(tt.in, tt.network, tt.from, tt.to); err != nil || got != tt.want {
				t.Errorf("%s: %q, %v; want %q", tt.name, got, err, tt.want)
			}
		}
		results := make(chan error)
		for _, try := range closed {
			go func() { results <- try() }()
		}
		for range closed {
			if err := <-results; err != nil {
				t.Error(err)
			}
		}
	})
}

// TestSavedRulesetForged: no forged frame passes a saved and loaded ruleset, also with a VLAN tag.
func TestSavedRulesetForged(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.load("flush ruleset\n" + nftsave.Save(t, s.host))
	for kind, seen := range s.attack(10, func() {}) {
		if seen > 0 {
			t.Errorf("%s: %d passed", kind, seen)
		}
	}
	mustPing(t, s.legal, "172.16.0.1", "172.16.0.3")
}

// TestSavedRulesetAtBoot: an agent that starts after an old ruleset was loaded takes nothing from
// it, even before it is told of networks and nodes.
func TestSavedRulesetAtBoot(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, then func(*Config)) {
		t.Parallel()
		saved := nftsave.Save(t, newSavedHost(t, then).host)
		inModes(t, func(t *testing.T, now func(*Config)) {
			clean, booted := newSavedBed(t, now), newSavedBed(t, now)
			clean.host.Run(t, "iptables-nft", "-P", "FORWARD", "DROP")
			booted.load(saved)
			if err := booted.hasTables(clean.ensure().tables()); err == nil {
				t.Fatal("the saved ruleset is not stale")
			}
			if err := booted.ensure().hasTables(clean.tables()); err != nil {
				t.Error(err)
			}
			for _, args := range [][]string{{"iptables-nft", "-S"}, {"sysctl", "net.ipv4.conf.eth1.forwarding"}, {"ip", "route"}} {
				if got, want := booted.host.Run(t, args[0], args[1:]...), clean.host.Run(t, args[0], args[1:]...); got != want {
					t.Errorf("%s:\n%s\nwant:\n%s", args, got, want)
				}
			}
		})
	})
}

// TestSavedRulesetWhileRunning: the agent undoes the load of an old ruleset, also of tables that
// it does not need now.
func TestSavedRulesetWhileRunning(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		saved := nftsave.Save(t, newSavedHost(t, mode).host)
		b := newSavedBed(t, mode)
		b.host.Run(t, "iptables-nft", "-P", "FORWARD", "DROP")
		b.ensure().setIngress(Ingress{Networks: []NetworkIngress{{Prefix: b.cfg.Network, AllowFrom: prefixes("0.0.0.0/0")}}})
		b.setNetworks(nil)
		_, err := b.n.RedirectDNS()
		if err := errors.Join(err, b.n.BlockPlainFrom(nil)); err != nil {
			t.Fatal(err)
		}
		c := b.attach("172.16.0.2") // the address of the saved ports
		b.run()
		want, iptables := b.tables(), b.host.Run(t, "iptables-nft", "-S")
		for _, file := range []string{"flush ruleset\n" + saved, saved} {
			b.load(file)
			wait.Until(t, "the repair", func() error {
				got, err := b.host.Output("iptables-nft", "-S")
				if err == nil && got != iptables {
					err = fmt.Errorf("iptables has:\n%s\nwant:\n%s", got, iptables)
				}
				return errors.Join(err, b.hasTables(want))
			})
			mustPing(t, c, "192.0.2.254")
		}
	})
}

// TestSavedRulesetOnTop: `nft list ruleset | nft -f -` succeeds, and the agent removes the rules
// that it doubles.
func TestSavedRulesetOnTop(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		h := newSavedHost(t, mode)
		h.run()
		want := h.tables()
		h.load(nftsave.Save(t, h.host))
		wait.Until(t, "the repair", func() error { return h.hasTables(want) })
	})
}

// TestDiscardSavedTables: a host that no agent has set up loses all saved tables, another none.
func TestDiscardSavedTables(t *testing.T) {
	t.Parallel()
	inModes(t, func(t *testing.T, mode func(*Config)) {
		t.Parallel()
		idle, booted := newSavedBed(t, mode).ensure(), newSavedBed(t)
		booted.load(nftsave.Save(t, idle.host))
		for b, want := range map[*bed][]string{idle: idle.tables(), booted: nil} {
			if err := errors.Join(DiscardSavedTables(b.host.FD), b.hasTables(want)); err != nil {
				t.Error(err)
			}
		}
	})
}

// TestDiscardKeepsIPv6Restriction covers a host on which Stellar has enabled forwarding only for IPv6, as beside Docker.
// The rule that limits this forwarding must stay, unless forwarding is off or another program has enabled it.
func TestDiscardKeepsIPv6Restriction(t *testing.T) {
	t.Parallel()
	for forwarding, want := range map[int]bool{0: false, 1: false, allOpened: true} {
		host := newSavedBed(t).host
		host.Run(t, "sysctl", "-qw", fmt.Sprint("net.ipv6.conf.all.forwarding=", forwarding))
		// Discard writes the previous agent's rules. Their IPv4 entry is obsolete, because that interface does not exist.
		previous := noderules.Opened{IPv4: []string{"gone0"}, AllIPv6: true}
		if err := errors.Join(noderules.Discard(host.FD, previous), DiscardSavedTables(host.FD)); err != nil {
			t.Fatal(err)
		}
		if listed := host.Run(t, "nft", "list ruleset ip6"); strings.Contains(listed, "did not forward before Stellar") != want {
			t.Errorf("with forwarding = %d, the rules are:\n%s", forwarding, listed)
		}
	}
}

// TestSavedRulesetCleanup: Cleanup removes the jump that has lost its comment in a saved ruleset.
func TestSavedRulesetCleanup(t *testing.T) {
	t.Parallel()
	b := newSavedBed(t)
	b.load(nftsave.Save(t, newSavedHost(t, routedMode).host))
	if err := b.n.Cleanup(t.Context()); err != nil {
		t.Fatal(err)
	}
	if left := nftsave.Save(t, b.host); strings.Contains(strings.ToLower(left), "stellar") {
		t.Errorf("left:\n%s", left)
	}
}
