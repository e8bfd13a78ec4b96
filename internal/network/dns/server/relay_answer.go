package server

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/network/dns/control"
	"stellar.io/stellar/internal/network/dns/zone"
)

// answerInDocker answers a query that a container sent to Docker's embedded DNS server. If `ours` is false, the caller
// should pass the query on to Docker. For example, Docker answers for a service that runs only on this machine.
func (s *Server) answerInDocker(q dns.Question, r *control.Relay) (_ zone.Answer, ours bool) {
	if s.zone.Host(r.Client).Owner != r.Owner {
		return zone.Answer{}, false
	}
	if zone.InZone(strings.ToLower(q.Name)) {
		return s.withDockerAddrs(s.zone.Resolve(q, r.Client), r), true
	}
	if a, ok := s.pointerInDocker(q, r); ok {
		return a, true
	}
	name, full, network := splitDockerName(q.Name, r)
	if network == "" && s.zone.LeavesToDocker(r.Client, strings.TrimSuffix(name, "."), r.HasLink) {
		return zone.Answer{}, false
	}
	a, addrs := s.resolveAs(q, full, r.Client)
	if a.Override {
		// A container's own name, such as mail.example.com, precedes an override. Docker would forward the other types.
		isAddress := q.Qtype == dns.TypeA || q.Qtype == dns.TypeAAAA
		return s.withDockerAddrs(a, r), !isAddress || !r.DockerHas(name)
	}
	// r.DockerNames lacks the containers that have started since the agent last inspected the client.
	resolvesInDocker := func(lease netip.Addr) bool {
		return s.zone.DockerResolves(strings.TrimSuffix(name, "."), lease, r.HasLink)
	}
	dockerHas := r.DockerHas(name) || slices.ContainsFunc(addrs, resolvesInDocker)
	if dockerHas && s.lacksDockerAddrs(addrs, r, resolvesInDocker) {
		return zone.Answer{}, false
	}
	isDockerNetwork := func(network string) bool { return r.DockerNetwork(network) != "" }
	// Answer here if Docker could resolve the name to a container of the wrong compose project.
	if a.Ours && s.zone.HidesFromDocker(r.Client, strings.TrimSuffix(name, "."), network, isDockerNetwork) {
		return s.withDockerAddrs(a, r), true
	}
	// Docker knows no readiness probes, and would answer with the container that fails its probe.
	if a.Withheld {
		return s.withDockerAddrs(a, r), true
	}
	if !a.Ours || a.Code != dns.RcodeSuccess || len(a.RRs)+len(addrs) == 0 {
		return zone.Answer{}, false
	}
	unknownToDocker := func(addr netip.Addr) bool {
		// r.DockerNames lists the names that Docker resolves, but it may have been built before the container at addr
		// started. So also look for the name in that container's own list.
		if peer, _ := s.relays.neighbor(addr, r); peer != nil {
			return !dockerHas && !peer.DockerHas(name)
		}
		if !dockerHas {
			return true
		}
		// A query such as db.NETWORK asks only about NETWORK. But if NETWORK is the client's first network, the zone
		// treats the name like a plain "db". It then prefers the db in the client's compose project, which may be in
		// another network. Ignore such addresses.
		found := s.zone.Host(addr).Network
		inAskedNetwork := network == "" || network == found
		return inAskedNetwork && isDockerNetwork(found)
	}
	dockerKnowsAllReplicas := len(addrs) > 0 && !slices.ContainsFunc(addrs, unknownToDocker)
	onlyDockerHasRecords := dockerHas && len(a.RRs) == 0
	if dockerKnowsAllReplicas || onlyDockerHasRecords {
		return zone.Answer{}, false
	}
	return s.withDockerAddrs(a, r), true
}

// splitDockerName accepts, like Docker, a name of the form CONTAINER.NETWORK. It returns the container's name in lower
// case, the name to look up in the zone, and the Stellar network. For any other name, the network is empty.
func splitDockerName(asked string, r *control.Relay) (name, full, network string) {
	name, full = strings.ToLower(asked), asked
	for _, link := range r.Links {
		if short, ok := strings.CutSuffix(name, "."+strings.ToLower(link.DockerNetwork)+"."); ok {
			name, full, network = short+".", zone.HostName(short, link.Network), link.Network
		}
	}
	return name, full, network
}

// lacksDockerAddrs reports whether Docker must answer a query because this server does not know a container's
// Docker-assigned address. leases holds the Stellar addresses that the name resolves to.
//
// The address is briefly unknown while an existing Docker network joins or leaves the cluster. Answering with the
// Stellar address would be unsafe, because the client's connections would break when that address is removed. In a
// network with only IPv6, the server never knows the address.
//
// The result is true only if all the containers run on this node and share such a network with the client.
func (s *Server) lacksDockerAddrs(leases []netip.Addr, r *control.Relay, resolvesInDocker func(netip.Addr) bool) (lacks bool) {
	for _, lease := range leases {
		h := s.zone.Host(lease)
		if h.Owner == "" { // The container has just left the zone.
			lacks = lacks || slices.ContainsFunc(r.Links, func(l control.DockerLink) bool { return l.Connected })
			continue
		}
		inConnectedNetwork := slices.ContainsFunc(r.Links, func(l control.DockerLink) bool { return l.Connected && l.Network == h.Network })
		knownToDocker := r.DockerHas(h.Name) || slices.ContainsFunc(h.Secondary, r.DockerHas) || resolvesInDocker(lease)
		if !inConnectedNetwork || !knownToDocker || h.Node != s.zone.Host(r.Client).Node {
			return false
		}
		if peer, _ := s.relays.neighbor(lease, r); peer == nil {
			lacks = true
		}
	}
	return lacks
}

// pointerInDocker answers a PTR query for a Stellar address in one of the client's Docker networks. The answer has the
// form CONTAINER.NETWORK, like Docker's own PTR answers.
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
	return zone.Answer{Ours: true, RRs: []dns.RR{&dns.PTR{Hdr: header, Ptr: s.zone.ReverseName(h, r.Client) + "." + network + "."}}}, true
}

// answerBySearch answers a question for a name such as db.staging by appending zone.Domain, as if that domain were in
// the container's search list.
func (s *Server) answerBySearch(q dns.Question, r *control.Relay) (_ zone.Answer, found bool) {
	if s.zone.Host(r.Client).Owner != r.Owner {
		return zone.Answer{}, false
	}
	a, found := s.searchZone(q, r.Client)
	return s.withDockerAddrs(a, r), found && a.Follow == ""
}

// resolveAs answers q with the records of a different name. The returned records still carry q.Name. addrs holds the
// IPv4 addresses found, even if q asks for another record type.
func (s *Server) resolveAs(q dns.Question, name string, client netip.Addr) (a zone.Answer, addrs []netip.Addr) {
	a = s.zone.Resolve(dns.Question{Name: name, Qtype: q.Qtype, Qclass: q.Qclass}, client)
	for _, rr := range a.RRs {
		if rr.Header().Name == name {
			rr.Header().Name = q.Name
		}
	}
	records := a.RRs
	if a.Ours && q.Qtype != dns.TypeA {
		ipv4 := s.zone.Resolve(dns.Question{Name: name, Qtype: dns.TypeA, Qclass: q.Qclass}, client)
		records, a.Withheld = ipv4.RRs, ipv4.Withheld
	}
	return a, addrsOf(records)
}

// withDockerAddrs rewrites the A records of containers that share a Docker bridge with the client. It replaces each
// such container's Stellar address with the address that Docker assigned on the bridge.
//
// A record stays unchanged if the container no longer has its Docker address, for example because it has stopped.
// Docker may have reassigned the address, so the client could reach the wrong container.
func (s *Server) withDockerAddrs(a zone.Answer, r *control.Relay) zone.Answer {
	for _, rr := range slices.Concat(a.RRs, a.Extra) {
		if record, ok := rr.(*dns.A); ok {
			if peer, addr := s.relays.neighbor(zone.RecordAddr(rr), r); peer != nil && !s.relays.hasLostAddr(peer.Owner, addr) {
				record.A = addr.AsSlice()
			}
		}
	}
	return a
}
