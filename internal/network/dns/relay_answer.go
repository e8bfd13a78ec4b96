package dns

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"
)

// answerInDocker answers a question of a container that has Docker's DNS server, unless that server is to answer it.
// Docker keeps every name for which the zone knows no other container than Docker does.
func (s *Server) answerInDocker(q dns.Question, r *Relay) (_ answer, ours bool) {
	host := s.zone.host(r.Client)
	if host.Owner != r.Owner {
		return answer{}, false
	}
	name := strings.ToLower(q.Name)
	if inZone(name) {
		return s.withDockerAddrs(s.zone.resolve(q, r.Client), r), true
	}
	full := q.Name
	for _, link := range r.Links { // Docker resolves NAME.NETWORK
		if short, ok := strings.CutSuffix(name, "."+strings.ToLower(link.DockerNetwork)+"."); ok {
			name, full = short+".", hostName(short, link.Network)
		}
	}
	a, addrs := s.resolveAs(q, full, r.Client)
	if !a.ours || a.code != dns.RcodeSuccess || len(a.rrs)+len(addrs) == 0 {
		return answer{}, false
	}
	dockerHas := r.dockerHas(name)
	adds := func(addr netip.Addr) bool {
		if peer, _ := s.relays.neighbor(addr, r); peer != nil { // the client's list may be older than the peer
			return !dockerHas && !peer.dockerHas(name)
		}
		h := s.zone.host(addr)
		inDockerNetwork := slices.ContainsFunc(r.Links, func(l DockerLink) bool { return l.Network == h.Network })
		return !dockerHas || inDockerNetwork || h.Node != host.Node && h.Project != "" && h.Project == host.Project
	}
	if len(addrs) > 0 && !slices.ContainsFunc(addrs, adds) || dockerHas && len(a.rrs) == 0 {
		return answer{}, false
	}
	return s.withDockerAddrs(a, r), true
}

// dockerHas reports whether a name, in lower case and with its last dot, is among the DockerNames.
func (r *Relay) dockerHas(name string) bool {
	_, found := slices.BinarySearch(r.DockerNames, strings.TrimSuffix(name, "."))
	return found
}

// answerBySearch answers a question for a name such as db.staging as if Domain were a search domain of the container.
func (s *Server) answerBySearch(q dns.Question, r *Relay) (_ answer, found bool) {
	if strings.Count(q.Name, ".") < 2 || s.zone.host(r.Client).Owner != r.Owner {
		return answer{}, false
	}
	a, addrs := s.resolveAs(q, q.Name+Domain, r.Client)
	return s.withDockerAddrs(a, r), a.ours && a.code == dns.RcodeSuccess && a.follow == "" && len(a.rrs)+len(addrs) > 0
}

// resolveAs answers a question with the records of another name. It also returns that name's IPv4 addresses, whatever
// the question's type is.
func (s *Server) resolveAs(q dns.Question, name string, client netip.Addr) (a answer, addrs []netip.Addr) {
	a = s.zone.resolve(dns.Question{Name: name, Qtype: q.Qtype, Qclass: q.Qclass}, client)
	for _, rr := range a.rrs {
		if rr.Header().Name == name {
			rr.Header().Name = q.Name
		}
	}
	records := a.rrs
	if a.ours && q.Qtype != dns.TypeA {
		records = s.zone.resolve(dns.Question{Name: name, Qtype: dns.TypeA, Qclass: q.Qclass}, client).rrs
	}
	for _, rr := range records {
		if record, ok := rr.(*dns.A); ok {
			addr, _ := netip.AddrFromSlice(record.A)
			addrs = append(addrs, addr.Unmap())
		}
	}
	return a, addrs
}

// withDockerAddrs replaces the leases of the containers on the client's own bridges by their addresses there.
func (s *Server) withDockerAddrs(a answer, r *Relay) answer {
	for _, rr := range slices.Concat(a.rrs, a.extra) {
		if record, ok := rr.(*dns.A); ok {
			lease, _ := netip.AddrFromSlice(record.A)
			if peer, addr := s.relays.neighbor(lease.Unmap(), r); peer != nil {
				record.A = addr.AsSlice()
			}
		}
	}
	return a
}

// host returns the host at an address; the zero Host if there is none.
func (z *Zone) host(addr netip.Addr) Host {
	z.mu.RLock()
	defer z.mu.RUnlock()
	return z.hosts.get(addr)
}
