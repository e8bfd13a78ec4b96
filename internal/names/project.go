package names

import (
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/ipam"
)

// defaultCNINetwork is what `stellar cni install` calls the default network.
const defaultCNINetwork = "stellar"

// maxProjectServices bounds the service names that the zone remembers of one project.
const maxProjectServices = 1024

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

// preferProject filters the hosts of a name in place: where the client's compose project has
// that name, only the project's hosts remain.
func (z *Zone) preferProject(full string, client netip.Addr, hosts []netip.Addr) []netip.Addr {
	name := z.hosts[client].Project
	p := z.projects[name]
	if p == nil {
		return hosts
	}
	member := func(a netip.Addr) bool { return z.hosts[a].Project == name }
	if !p.services[full] && !slices.ContainsFunc(hosts, member) {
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
