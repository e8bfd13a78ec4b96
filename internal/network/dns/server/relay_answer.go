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
// Docker keeps every name for which the zone knows no other container than Docker does, except for
// the names of zone.Zone.HidesFromDocker.
func (s *Server) answerInDocker(q dns.Question, r *control.Relay) (_ zone.Answer, ours bool) {
	if s.zone.Host(r.Client).Owner != r.Owner {
		return zone.Answer{}, false
	}
	name := strings.ToLower(q.Name)
	if zone.InZone(name) {
		return s.withDockerAddrs(s.zone.Resolve(q, r.Client), r), true
	}
	if a, ok := s.pointerInDocker(q, r); ok {
		return a, true
	}
	full, network := q.Name, ""
	for _, link := range r.Links { // Docker resolves NAME.NETWORK
		if short, ok := strings.CutSuffix(name, "."+strings.ToLower(link.DockerNetwork)+"."); ok {
			name, full, network = short+".", zone.HostName(short, link.Network), link.Network
		}
	}
	a, addrs := s.resolveAs(q, full, r.Client)
	isDockerNetwork := func(network string) bool { return r.DockerNetwork(network) != "" }
	if a.Ours && s.zone.HidesFromDocker(r.Client, strings.TrimSuffix(name, "."), network, isDockerNetwork) {
		return s.withDockerAddrs(a, r), true
	}
	if !a.Ours || a.Code != dns.RcodeSuccess || len(a.RRs)+len(addrs) == 0 {
		return zone.Answer{}, false
	}
	dockerHas := r.DockerHas(name)
	unknownToDocker := func(addr netip.Addr) bool {
		if peer, _ := s.relays.neighbor(addr, r); peer != nil { // the client's list may be older than the peer
			return !dockerHas && !peer.DockerHas(name)
		}
		// A query for a name in the client's first network can return the project's own container from another network.
		found := s.zone.Host(addr).Network
		inAskedNetwork := network == "" || network == found
		return !dockerHas || inAskedNetwork && isDockerNetwork(found)
	}
	dockerKnowsAllReplicas := len(addrs) > 0 && !slices.ContainsFunc(addrs, unknownToDocker)
	onlyDockerHasRecords := dockerHas && len(a.RRs) == 0
	if dockerKnowsAllReplicas || onlyDockerHasRecords {
		return zone.Answer{}, false
	}
	return s.withDockerAddrs(a, r), true
}

// pointerInDocker answers a reverse query for a lease in one of the client's Docker networks as Docker
// does for its own addresses: with CONTAINER.NETWORK.
func (s *Server) pointerInDocker(q dns.Question, r *control.Relay) (_ zone.Answer, ok bool) {
	addr, ok := zone.ReverseAddr(strings.ToLower(q.Name))
	if !ok || q.Qtype != dns.TypePTR {
		return zone.Answer{}, false
	}
	h := s.zone.Host(addr)
	network := r.DockerNetwork(h.Network)
	if network == "" {
		return zone.Answer{}, false
	}
	header := dns.RR_Header{Name: q.Name, Rrtype: dns.TypePTR, Class: dns.ClassINET}
	return zone.Answer{Ours: true, RRs: []dns.RR{&dns.PTR{Hdr: header, Ptr: h.Name + "." + network + "."}}}, true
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
