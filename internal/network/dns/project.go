package dns

import (
	"context"
	"iter"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/ipam"
)

// defaultCNINetwork is what `stellar cni install` calls the default network.
const defaultCNINetwork = "stellar"

// maxProjectServices bounds the service names that the zone remembers of one project.
const maxProjectServices = 1024

// clientTimeout bounds the wait for a client's own host, which is looked for every clientInterval.
const clientTimeout, clientInterval = 500 * time.Millisecond, 5 * time.Millisecond

// project is a compose project with at least one host in the zone.
type project struct {
	hosts int
	// services are the full names of all services it has had since its first host. While one is
	// stopped or being recreated, its name must not lead to another project.
	services map[string]bool
}

func (p *project) addService(full string) {
	if len(p.services) < maxProjectServices {
		p.services[full] = true
	}
}

func (z *Zone) joinProject(h Host) {
	if h.Project == "" || h.Name == "" {
		return
	}
	p := z.projects[h.Project]
	if p == nil {
		p = &project{services: map[string]bool{}}
		z.projects[h.Project] = p
	}
	p.hosts++
	for _, s := range h.sharedNames() {
		p.addService(hostName(s, h.Network))
	}
}

func (z *Zone) leaveProject(h Host) {
	if p := z.projects[h.Project]; p != nil {
		if p.hosts--; p.hosts == 0 {
			delete(z.projects, h.Project)
		}
	}
}

// replaceProjects takes over the projects of a new zone. Those that remain keep their services.
func (z *Zone) replaceProjects(projects map[string]*project) {
	for name, p := range projects {
		if old := z.projects[name]; old != nil {
			for full := range old.services {
				p.addService(full)
			}
		}
	}
	z.projects = projects
}

// StoppedServices are the full service names of this node's stopped containers, by compose project.
type StoppedServices map[string][]string

func (s StoppedServices) add(h Host) {
	for _, name := range h.sharedNames() {
		if full := hostName(name, h.Network); h.Project != "" && !slices.Contains(s[h.Project], full) {
			s[h.Project] = append(s[h.Project], full)
		}
	}
}

func (s StoppedServices) equal(other StoppedServices) bool {
	return maps.EqualFunc(s, other, slices.Equal)
}

// hasService reports whether a project has a service of that full name, running or not.
func (z *Zone) hasService(project, full string) bool {
	p := z.projects[project]
	return p != nil && p.services[full] || slices.Contains(z.stopped[project], full)
}

// dependsOnClient reports whether an answer has a host whose service another project has too,
// while the client, and so its project, is not in the zone. The caller has locked z.
func (z *Zone) dependsOnClient(a answer, client netip.Addr) bool {
	if len(z.projects) == 0 || z.hosts[client].Name != "" {
		return false
	}
	return slices.ContainsFunc(slices.Concat(a.rrs, a.extra), func(rr dns.RR) bool {
		record, ok := rr.(*dns.A)
		if !ok {
			return false
		}
		addr, _ := netip.AddrFromSlice(record.A)
		return z.contested(z.hosts[addr.Unmap()])
	})
}

// contested reports whether another project has one of the host's services.
func (z *Zone) contested(h Host) bool {
	if h.Project == "" {
		return false
	}
	for _, name := range h.sharedNames() {
		full := hostName(name, h.Network)
		for _, projects := range []iter.Seq[string]{maps.Keys(z.projects), maps.Keys(z.stopped)} {
			for other := range projects {
				if other != h.Project && z.hasService(other, full) {
					return true
				}
			}
		}
	}
	return false
}

// mustAwaitClient reports whether the answer has to wait for the client's own host: a container's
// first query can arrive before the agent's update.
func (s *Server) mustAwaitClient(a answer, client netip.Addr) bool {
	return a.dependsOnClient && !s.own(client)
}

// resolveKnowingClient is Zone.resolve, after waiting up to clientTimeout if mustAwaitClient.
func (s *Server) resolveKnowingClient(ctx context.Context, q *query) answer {
	ctx, cancel := context.WithTimeout(ctx, clientTimeout)
	defer cancel()
	for {
		a := s.zone.resolve(q.msg.Question[0], q.client)
		if ctx.Err() != nil || !s.mustAwaitClient(a, q.client) {
			return a
		}
		chans.Sleep(ctx, clientInterval)
	}
}

// preferProject filters the hosts of a name in place: where the client's compose project has
// that name, only the project's hosts remain.
func (z *Zone) preferProject(full string, client netip.Addr, hosts []netip.Addr) []netip.Addr {
	name := z.hosts[client].Project
	if name == "" {
		return hosts
	}
	member := func(a netip.Addr) bool { return z.hosts[a].Project == name }
	if !z.hasService(name, full) && !slices.ContainsFunc(hosts, member) {
		return hosts
	}
	return slices.DeleteFunc(hosts, func(a netip.Addr) bool { return !member(a) })
}

// peerName returns the name in the client's own network that a dotted name outside Domain
// stands for, or "". Such a name hides a public one, so it needs a relation to the client:
//   - NAME.stellar in the default network;
//   - NAME.CNI-NETWORK, if the client or a host of that name was attached by that CNI network;
//   - a name with dots of a host in the client's project, or in its CNI network on its node.
func (z *Zone) peerName(full string, own Network, client netip.Addr) string {
	if own.Name == "" {
		return ""
	}
	asker := z.hosts[client]
	lookup := func(name string, related func(Host) bool) string {
		name = hostName(name, own.Name)
		match := func(a netip.Addr) bool { return related(z.hosts[a]) }
		if n := z.names[name]; n != nil && (slices.ContainsFunc(n.hosts, match) || slices.ContainsFunc(n.ready, match)) {
			return name
		}
		return ""
	}
	name := strings.TrimSuffix(full, ".")
	if found := lookup(name, func(h Host) bool {
		return asker.Project != "" && h.Project == asker.Project ||
			asker.CNINetwork != "" && h.CNINetwork == asker.CNINetwork && h.Node == asker.Node
	}); found != "" {
		return found
	}
	dot := strings.LastIndexByte(name, '.')
	if dot < 0 {
		return ""
	}
	suffix := name[dot+1:]
	clientUses := suffix == asker.CNINetwork || suffix == defaultCNINetwork && own.Name == ipam.DefaultNetwork
	return lookup(name[:dot], func(h Host) bool { return clientUses || h.CNINetwork == suffix })
}
