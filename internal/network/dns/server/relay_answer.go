package server

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/network/dns/control"
	"stellar.io/stellar/internal/network/dns/zone"
)

// answerInDocker answers a question of a container that has Docker's DNS server, unless that server is to answer it.
// Docker keeps every name for which the zone knows no other container than Docker does.
func (s *Server) answerInDocker(q dns.Question, r *control.Relay) (_ zone.Answer, ours bool) {
	host := s.zone.Host(r.Client)
	if host.Owner != r.Owner {
		return zone.Answer{}, false
	}
	name := strings.ToLower(q.Name)
	if zone.InZone(name) {
		return s.withDockerAddrs(s.zone.Resolve(q, r.Client), r), true
	}
	full := q.Name
	for _, link := range r.Links { // Docker resolves NAME.NETWORK
		if short, ok := strings.CutSuffix(name, "."+strings.ToLower(link.DockerNetwork)+"."); ok {
			name, full = short+".", zone.HostName(short, link.Network)
		}
	}
	a, addrs := s.resolveAs(q, full, r.Client)
	if !a.Ours || a.Code != dns.RcodeSuccess || len(a.RRs)+len(addrs) == 0 {
		return zone.Answer{}, false
	}
	dockerHas := r.DockerHas(name)
	adds := func(addr netip.Addr) bool {
		if peer, _ := s.relays.neighbor(addr, r); peer != nil { // the client's list may be older than the peer
			return !dockerHas && !peer.DockerHas(name)
		}
		h := s.zone.Host(addr)
		inDockerNetwork := slices.ContainsFunc(r.Links, func(l control.DockerLink) bool { return l.Network == h.Network })
		return !dockerHas || inDockerNetwork || h.Node != host.Node && h.Project != "" && h.Project == host.Project
	}
	if len(addrs) > 0 && !slices.ContainsFunc(addrs, adds) || dockerHas && len(a.RRs) == 0 {
		return zone.Answer{}, false
	}
	return s.withDockerAddrs(a, r), true
}

// answerBySearch answers a question for a name such as db.staging as if Domain were a search domain of the container.
func (s *Server) answerBySearch(q dns.Question, r *control.Relay) (_ zone.Answer, found bool) {
	if strings.Count(q.Name, ".") < 2 || s.zone.Host(r.Client).Owner != r.Owner {
		return zone.Answer{}, false
	}
	a, addrs := s.resolveAs(q, q.Name+zone.Domain, r.Client)
	return s.withDockerAddrs(a, r), a.Ours && a.Code == dns.RcodeSuccess && a.Follow == "" && len(a.RRs)+len(addrs) > 0
}

// resolveAs answers a question with the records of another name. It also returns that name's IPv4 addresses, whatever
// the question's type is.
func (s *Server) resolveAs(q dns.Question, name string, client netip.Addr) (a zone.Answer, addrs []netip.Addr) {
	a = s.zone.Resolve(dns.Question{Name: name, Qtype: q.Qtype, Qclass: q.Qclass}, client)
	for _, rr := range a.RRs {
		if rr.Header().Name == name {
			rr.Header().Name = q.Name
		}
	}
	records := a.RRs
	if a.Ours && q.Qtype != dns.TypeA {
		records = s.zone.Resolve(dns.Question{Name: name, Qtype: dns.TypeA, Qclass: q.Qclass}, client).RRs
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
func (s *Server) withDockerAddrs(a zone.Answer, r *control.Relay) zone.Answer {
	for _, rr := range slices.Concat(a.RRs, a.Extra) {
		if record, ok := rr.(*dns.A); ok {
			lease, _ := netip.AddrFromSlice(record.A)
			if peer, addr := s.relays.neighbor(lease.Unmap(), r); peer != nil {
				record.A = addr.AsSlice()
			}
		}
	}
	return a
}
