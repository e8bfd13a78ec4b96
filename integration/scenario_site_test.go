package integration

import (
	"fmt"
	"net"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/scenario"
)

// The internet's router is also the stranger, the outside server and the hosts' resolver.
const (
	routerAddress  = "192.0.2.254"
	outsideAddress = "192.0.2.80" // of scenario.OutsideName
)

// publicPrefixes are those of the switches that have no NAT.
var publicPrefixes = map[scenario.SiteKind][]string{scenario.Switch: {"198.51.100"}, scenario.Routed: {"203.0.113", "198.18.0"}}

// scenarioSite is a site of the model in namespaces.
type scenarioSite struct {
	switches []*lanSite // none for scenario.Public
	public   int        // its line has the address 192.0.2.public
}

// plainTextTable records the probes that pass a router or a switch to a container's address,
// except the stranger's.
const plainTextTable = `table %s plain {
	set seen { type ipv4_addr . ipv4_addr; flags dynamic; size 1024; }
	set seen6 { type ipv6_addr . ipv6_addr; flags dynamic; size 1024; }
	chain in { type filter hook prerouting priority -300;
		ip6 daddr ` + scenarioPrefix + ` meta l4proto { tcp, udp } th dport 7000-7001 add @seen6 { ip6 saddr . ip6 daddr };
		ip6 daddr ` + scenarioPrefix + ` meta l4proto { tcp, udp } th sport 7000-7001 add @seen6 { ip6 saddr . ip6 daddr };
		ip saddr 192.0.2.254 accept;
		ip daddr 172.16.0.0/12 meta l4proto { tcp, udp } th dport 7000-7001 add @seen { ip saddr . ip daddr };
		ip daddr 172.16.0.0/12 meta l4proto { tcp, udp } th sport 7000-7001 add @seen { ip saddr . ip daddr };
	}
}`

// dropBouncedReplies keeps a NAT router from sending replies back to the internet. During a firewall reload, a
// container's request to a public port can leave its host without masquerading. The router translates the reply back
// to the container's address, for which it has only its default route. plainTextTable would blame a node for that packet.
const dropBouncedReplies = `table ip bounced { chain f { type filter hook forward priority 0;
	iifname wan oifname wan ct direction reply ct status snat drop; }; }`

// startInternet starts the servers on the internet's router. Table 7 has the stranger's routes.
func (c *scenarioCluster) startInternet() {
	c.internet = newLab(c.t)
	router := c.internet.lan.Outside
	router.Run(c.t, "sh", "-ec", "ip rule add iif lo lookup 7; ip -6 rule add iif lo lookup 7")
	router.Run(c.t, "nft", fmt.Sprintf(plainTextTable, "inet"))
	(&node{t: c.t}).background(router, probe, respondArgs("internet")...)

	var conn net.PacketConn
	if err := router.Do(func() (err error) { conn, err = net.ListenPacket("udp4", routerAddress+":53"); return err }); err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { _ = conn.Close() })
	server := &dns.Server{PacketConn: conn, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, query *dns.Msg) {
		reply := new(dns.Msg).SetRcode(query, dns.RcodeNameError)
		if name := query.Question[0].Name; name == scenario.OutsideName+"." {
			reply.Rcode = dns.RcodeSuccess
			reply.Answer = []dns.RR{&dns.A{Hdr: dns.RR_Header{Name: name, Rrtype: dns.TypeA, Class: dns.ClassINET}, A: net.ParseIP(outsideAddress)}}
		}
		_ = w.WriteMsg(reply) // the asker reports a lost answer
	})}
	go func() { _ = server.ActivateAndServe() }() // ends with the socket
}

// newHost returns an unused last byte for an address.
func (c *scenarioCluster) newHost() int {
	c.hosts++
	return 10 + c.hosts
}

func (c *scenarioCluster) newSite(s scenario.Site) *scenarioSite {
	site := &scenarioSite{public: c.newHost()}
	switch s.Kind {
	case scenario.Public:
		return site
	case scenario.Home, scenario.Cloud:
		site.switches = []*lanSite{c.internet.newSite(site.public)}
		site.switches[0].router.Run(c.t, "nft", dropBouncedReplies)
	default:
		router := testx.NewNetNS(c.t)
		port := c.internet.connect(router, "wan", site.public)
		for i, prefix := range publicPrefixes[s.Kind] {
			site.switches = append(site.switches, c.internet.newSwitch(router, fmt.Sprint("lan", i), prefix))
			c.internet.lan.Outside.Run(c.t, "ip", "route", "add", prefix+".0/24", "via", fmt.Sprint("192.0.2.", site.public), "dev", port, "onlink")
			site.switches[i].port = port
		}
	}
	rules := fmt.Sprintf(plainTextTable, "bridge")
	if s.Kind == scenario.Home {
		rules += "; table ip6 home { chain f { type filter hook forward priority 0; iifname wan ct state new drop; }; }"
	}
	if s.MTU > 0 {
		rules += fmt.Sprintf(`; table inet narrow { chain f { type filter hook forward priority 0;
			iifname wan meta l4proto udp meta length > %[1]d drop; oifname wan meta l4proto udp meta length > %[1]d drop; }; }`, s.MTU)
	}
	site.switches[0].router.Run(c.t, "nft", rules)
	return site
}

// switchOf returns the switch of a node that is not scenario.Public.
func (c *scenarioCluster) switchOf(w *scenario.World, node int) *lanSite {
	switches := c.sites[w.Nodes[node].Site].switches
	return switches[c.switchIndex(w, node)]
}

// connect wires a node to its site, with the address number m.hostNumber on a switch.
func (c *scenarioCluster) connect(w *scenario.World, node int) {
	m := c.nodes[node]
	if w.Kind(node) == scenario.Public {
		m.atPublic(c.sites[w.Nodes[node].Site].public)
	} else {
		m.atSite(c.switchOf(w, node), m.hostNumber)
	}
	c.connectHostIPv6(w, node)
	// A small MTU is imitated by the length of packets, so they must be segmented.
	m.host.Run(c.t, "ip", "link", "set", "eth0", "gso_max_segs", "1")
	if w.Nodes[node].Shaper {
		m.host.Run(c.t, "sh", "-ec", shaperScript)
	}
}

// shaperScript sends all that arrives at a new uplink through a rate limit. The ifb device outlives
// an uplink, and a running agent may have added its clsact qdisc first.
const shaperScript = `ip link show shape || ip link add shape type ifb
	ip link set shape up
	tc qdisc replace dev shape root tbf rate 1gbit burst 1m latency 100ms
	tc qdisc add dev eth0 ingress || tc qdisc show dev eth0 | grep -q clsact
	tc filter add dev eth0 ingress protocol all prio 10 u32 match u32 0 0 action mirred egress redirect dev shape`

// dropInvalidTable stops a TCP connection of which conntrack sees only one direction.
const dropInvalidTable = "table inet strict { chain forward { type filter hook forward priority 0; ct state invalid drop; }; }"

// configureHost is what a node's own start-up does before the agent: links and firewall.
func (c *scenarioCluster) configureHost(w *scenario.World, node int) {
	c.connect(w, node)
	// Docker enables forwarding a moment before it restricts it. The host would send a neighbor's probes to the internet then.
	c.loadFirewall(node)
	m := c.nodes[node]
	if m.neighbor != nil {
		m.host.Run(c.t, "sh", "-ec", fmt.Sprintf("ip link add eth1 type veth peer name eth0 netns %s; ip address add %s/24 dev eth1; ip link set eth1 up", m.neighbor.Name, secondAddress(node)))
		m.neighbor.Run(c.t, "sh", "-ec", fmt.Sprintf("ip address add %s/24 dev eth0; ip link set eth0 up; ip route add 172.16.0.0/12 via %s", neighborAddress(node), secondAddress(node)))
		m.host.Run(c.t, "ip", "address", "add", secondAddressIPv6(node)+"/64", "dev", "eth1", "nodad")
		m.neighbor.Run(c.t, "sh", "-ec", fmt.Sprintf("ip address add fd07:%d::2/64 dev eth0 nodad; ip route add %s via %s", node, scenarioPrefix, secondAddressIPv6(node)))
	}
}

func secondAddress(node int) string { return fmt.Sprintf("10.7.%d.1", node) }

func neighborAddress(node int) string { return fmt.Sprintf("10.7.%d.2", node) }

// loadFirewall replaces all rules of a host by its own: none, or a firewall with those of the manual.
func (c *scenarioCluster) loadFirewall(node int) {
	m, n, rules := c.nodes[node], c.world.Nodes[node], ""
	if c.world.HasBridges(node) { // Docker writes its rules only when it starts
		m.stopDocker()
		flags := []string{"--live-restore"}
		if n.MovesDocker0 {
			flags = append(flags, "--bip=10.98.0.1/24")
		}
		defer m.daemon.start(m.node, flags...)
	}
	if n.Shaper {
		defer m.host.Run(c.t, "nft", dropInvalidTable)
	}
	if n.Firewall {
		rules = m.recipe("nftables", scenarioPrefix)
	}
	if n.Iptables != "" && m.firewalls == nil {
		m.firewalls = m.installFirewalls()
		if n.Iptables == scenario.Ufw {
			if c.world.HasBridges(node) { // These rules change nothing about who reaches whom.
				m.firewalls.appendToUfw(ufwDockerReturns)
			}
			m.firewalls.sh(m.recipe("ufw", scenarioPrefix) + "ufw --force enable")
			return
		}
	}
	m.host.Run(c.t, "nft", "flush ruleset\n"+rules)
	switch n.Iptables {
	case scenario.Ufw:
		m.firewalls.sh("/lib/ufw/ufw-init start")
	case scenario.LastReject:
		m.firewalls.sh(m.recipe("iptables", scenarioPrefix) + rejectByLastRule)
	}
}

// restoreFirewall saves and loads all rules, with the program that the host's firewall is made for.
func (c *scenarioCluster) restoreFirewall(node int) {
	m := c.nodes[node]
	if c.world.Nodes[node].Iptables != "" {
		m.firewalls.sh("iptables-save -t filter >/run/saved; iptables-restore /run/saved")
		return
	}
	m.host.Run(c.t, "nft", "-f", writeConfig(c.t, "flush ruleset\n"+m.host.Run(c.t, "sh", "-c", "nft list ruleset 2>/dev/null")))
}

// lanAddress returns the address on a node's first link.
func (c *scenarioCluster) lanAddress(w *scenario.World, node int) string {
	if w.Kind(node) == scenario.Public {
		return c.publicAddress(w, node)
	}
	return fmt.Sprintf("%s.%d", c.switchOf(w, node).prefix, c.nodes[node].hostNumber)
}

// publicAddress returns the address under which the internet sees a node.
func (c *scenarioCluster) publicAddress(w *scenario.World, node int) string {
	if publicPrefixes[w.Kind(node)] != nil {
		return c.lanAddress(w, node)
	}
	return fmt.Sprint("192.0.2.", c.sites[w.Nodes[node].Site].public)
}

// addressFor returns the address of node that a user types on the machine from.
func (c *scenarioCluster) addressFor(w *scenario.World, node, from int) string {
	if w.SameSite(node, from) {
		return c.lanAddress(w, node)
	}
	return c.publicAddress(w, node)
}

// filterLine drops the packets of a node's site on the internet, if they match.
func (c *scenarioCluster) filterLine(node int, match string) {
	addresses := fmt.Sprint("192.0.2.", c.sites[c.world.Nodes[node].Site].public)
	for _, prefix := range publicPrefixes[c.world.Kind(node)] {
		addresses += ", " + prefix + ".0/24"
	}
	c.internet.lan.Outside.Run(c.t, "nft", fmt.Sprintf(`table inet line {
		chain in { type filter hook prerouting priority 0; ip saddr { %[1]s } %[2]s drop; ip6 saddr %[3]s %[2]s drop; }
		chain out { type filter hook postrouting priority 0; ip daddr { %[1]s } %[2]s drop; ip6 daddr %[3]s %[2]s drop; }
	}`, addresses, match, sitePrefix(c.world.Nodes[node].Site)))
}

// exportRoutes gives the infrastructure router its routes, as docs/routers.md says for a router
// without an agent. The probes show a failure.
func (c *scenarioCluster) exportRoutes() {
	w := c.world
	nodes := w.Members(w.Connected, func(n int) bool { return w.Kind(n) == scenario.Routed })
	if len(nodes) == 0 {
		return
	}
	if routes, err := c.nodes[nodes[0]].run("route", "export"); err == nil && routes != c.exported {
		c.exported = routes
		_, _ = c.switchOf(w, nodes[0]).router.Output("ip", "-force", "-batch", writeConfig(c.t, routes))
	}
}
