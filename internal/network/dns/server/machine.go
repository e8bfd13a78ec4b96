package server

import (
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/network/dns/zone"
)

// hostnameLoopback is the address that Debian's /etc/hosts gives to the machine's host name.
var hostnameLoopback = netip.AddrFrom4([4]byte{127, 0, 1, 1})

// leadToMachine corrects an upstream reply about this machine's host name, and returns all other replies unchanged.
//
// A resolver that serves the host's /etc/hosts answers that name with a loopback address, which would lead a container
// to itself. Other resolvers may not know the name. In both cases the client gets the address of this node.
func (s *Server) leadToMachine(reply []byte, client netip.Addr) []byte {
	question, ok := questionOf(reply)
	hostname, _ := os.Hostname() // After an error the name is empty, and matches no question.
	if !ok || !strings.EqualFold(firstLabel(question.Name), firstLabel(hostname)) {
		return reply
	}
	var m dns.Msg
	if m.Unpack(reply) != nil || !s.missesMachine(&m, hostname) {
		return reply
	}
	corrected := new(dns.Msg).SetReply(&m)
	corrected.RecursionAvailable, corrected.Answer = true, s.zone.OwnNodeRecords(question, client)
	raw, err := corrected.Pack()
	if err != nil {
		return reply
	}
	return raw
}

// missesMachine reports whether a reply is about this machine, but has no address at which a container reaches it. The
// queried name must begin with the first label of hostname.
func (s *Server) missesMachine(reply *dns.Msg, hostname string) bool {
	name := dns.CanonicalName(reply.Question[0].Name)
	addrs := addrsOf(reply.Answer)
	onlyLoopback := len(addrs) > 0 && !slices.ContainsFunc(addrs, func(a netip.Addr) bool { return !a.IsLoopback() })
	if isMachineName(name, hostname) {
		return onlyLoopback || reply.Rcode != dns.RcodeSuccess
	}
	// Under another domain, as in app.localtest.me, a loopback address may be intended.
	_, domain, _ := strings.Cut(name, ".")
	_, search := s.host.config()
	isQualifiedName := slices.Contains(search, domain) || slices.Contains(addrs, hostnameLoopback)
	return onlyLoopback && isQualifiedName && isMachineName(firstLabel(name), hostname)
}

// isMachineName reports whether name is the host name or its first label. The name localhost belongs to no machine.
func isMachineName(name, hostname string) bool {
	name = strings.TrimSuffix(name, ".")
	if name == "" || strings.EqualFold(firstLabel(name), "localhost") {
		return false
	}
	return strings.EqualFold(name, hostname) || strings.EqualFold(name, firstLabel(hostname))
}

func firstLabel(name string) string {
	label, _, _ := strings.Cut(name, ".")
	return label
}

// addrsOf returns the addresses in the A and AAAA records.
func addrsOf(records []dns.RR) (addrs []netip.Addr) {
	for _, rr := range records {
		if addr := zone.RecordAddr(rr); addr.IsValid() {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}
