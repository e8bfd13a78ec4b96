package check

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/diagnose/host"
	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/linux/procfs"
)

// Published is a container's published port, or several that follow each other.
type Published struct {
	Who        string
	Name       string     // its client's name for it; may be empty
	Address    netip.Addr // of the container
	HostIfname string
	publish.Range
}

// container returns the name that users know.
func (p Published) container() string { return cmp.Or(p.Name, p.Who) }

// Shadowed is a program that listens at a published port: who calls it gets the container.
type Shadowed struct {
	Published
	Port    uint16 // of the host
	Program string // "": not known
}

// databases are the ports at which databases answer, often without a password.
var databases = map[uint16]string{
	1433: "SQL Server", 2379: "etcd", 3306: "MySQL", 5432: "PostgreSQL", 5984: "CouchDB", 6379: "Redis", 9042: "Cassandra",
	9200: "Elasticsearch", 11211: "Memcached", 27017: "MongoDB",
}

// outsider stands for the clients of a port, by who can reach it.
var outsider = map[string]netip.Addr{publish.Anyone: netip.MustParseAddr("198.51.100.77"), publish.Private: netip.MustParseAddr("192.168.77.77")}

// published judges the ports of this host that lead to containers.
func (j *judgement) published() {
	for _, p := range j.f.Published {
		j.exposed(p)
		j.reaches(p)
		j.translated(p)
	}
	for _, s := range j.f.Shadowed {
		program := s.Program
		if program == "" {
			program = "a program"
		}
		j.warn(cause.PortShadowed, s.Who, fmt.Sprintf("%s listens on port %d, but gets no connections: the port is published for container %s", program, s.Port, s.container()),
			fmt.Sprintf("publish another port of the host, such as %d:%d", s.Port+10000, s.Container))
	}
}

// translated warns of another program's NAT rule for a published port. The agent refuses such a
// port, so the rule came later.
func (j *judgement) translated(p Published) {
	h, links := j.f.uplinkHost()
	namespace, id, _ := strings.Cut(p.Who, "/")
	port := p.Port
	for range p.Count {
		if d, found := h.ForeignDNAT(j.f.Filters, links, port, firewall.Container{Addr: p.Address, Namespace: namespace, ID: id}); found {
			j.warn(cause.PortShadowed, p.Who, fmt.Sprintf("another program's NAT rule also forwards port %d/%s of container %s, and only one of them gets the clients: %s", port.HostPort, port.ProtocolName(), p.container(), d),
				"publish another port of the host")
			return
		}
		port.HostPort++
	}
}

// exposed warns of a database that whoever reaches the host can speak to.
func (j *judgement) exposed(p Published) {
	if p.Reach() != publish.Anyone {
		return
	}
	for i := range uint16(p.Count) {
		host, port := p.HostPort+i, p.Container+i
		if name := databases[port]; name != "" {
			j.warn(cause.PortOpen, p.Who, fmt.Sprintf("%s in container %s is open to anyone who reaches this host, on port %d", name, p.container(), host),
				fmt.Sprintf("publish it as 127.0.0.1:%d:%d; other containers need no published port", host, port))
		}
	}
}

// reaches reports the rules that drop an IPv4 client's packets for the port.
func (j *judgement) reaches(p Published) {
	client, isOutside := outsider[p.Reach()]
	if isOutside && len(j.f.Uplinks) > 0 && p.ServesIPv4() {
		packet := firewall.Packet{In: j.f.Uplinks[0], Src: client, Dst: p.Address, Cluster: []netip.Prefix{j.f.rangeOf(p.Address)}}
		j.portDropped(p, &j.f.Snapshot, packet)
	}
}

// portDropped reports the rules that drop a client's packet for the port. At the forward hook, the packet already has
// the container's address and port.
func (j *judgement) portDropped(p Published, s *host.Snapshot, packet firewall.Packet) {
	packet.Out, packet.Groups = p.HostIfname, s.Groups()
	if !j.f.Routed && j.f.Subnet.Contains(p.Address) {
		packet.Out = j.f.Bridge
	}
	family := ""
	if packet.Dst.Is6() {
		family = "IPv6 "
	}
	packet.Protocol, packet.Port, packet.Published = p.ProtocolName(), p.Container, true
	packet.HostPorts = firewall.PortRange{First: p.HostPort, Last: p.HostPort + uint16(p.Count) - 1}
	for _, d := range s.Filters.Judge(firewall.Hook{Family: "ip", Name: "forward"}, packet) {
		told := slices.ContainsFunc(j.found, func(f api.CheckFinding) bool {
			return f.Subject == d.Where && (f.Code != cause.PortDropped || f.Mend == d.Fix.Text)
		})
		if d.Certain && !told {
			message := fmt.Sprintf("%s drops %sconnections to the published port %s of container %s: %s", d.Where, family, p.Range, p.container(), d.Rule)
			j.warnFix(cause.PortDropped, d.Where, message, d.Fix)
		}
	}
}

// shadowed finds programs that listen at published ports.
func (c *collector) shadowed() error {
	var ports publish.Table[Published]
	for _, p := range slices.Concat(c.f.Published, c.f.IPv6.only()) {
		ports.Set(p, p.Ports())
	}
	for l, err := range procfs.Listeners(&ports, publish.LocalResolvers(c.g.DNS)) {
		if err != nil {
			return err
		}
		c.f.Shadowed = append(c.f.Shadowed, Shadowed{l.Owner, l.HostPort, l.Program})
	}
	return nil
}
