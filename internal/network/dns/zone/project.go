package zone

import (
	"maps"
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
		p.addService(HostName(s, h.Network))
	}
}

func (z *Zone) leaveProject(h Host) {
	if p := z.projects[h.Project]; p != nil {
		if p.hosts--; p.hosts == 0 {
			delete(z.projects, h.Project)
		}
	}
}

// InheritServices adds to each project the services that it has had in an earlier zone. No other
// goroutine uses z yet.
func (z *Zone) InheritServices(earlier *Zone) {
	earlier.mu.RLock()
	defer earlier.mu.RUnlock()
	for name, p := range z.projects {
		if old := earlier.projects[name]; old != nil {
			for full := range old.services {
				p.addService(full)
			}
		}
	}
}

// StoppedServices are the full service names of this node's stopped containers, by compose project.
type StoppedServices map[string][]string

func (s StoppedServices) Add(h Host) {
	for _, name := range h.sharedNames() {
		if full := HostName(name, h.Network); h.Project != "" && !slices.Contains(s[h.Project], full) {
			s[h.Project] = append(s[h.Project], full)
		}
	}
}

func (s StoppedServices) Equal(other StoppedServices) bool {
	return maps.EqualFunc(s, other, slices.Equal)
}

// hasService reports whether a project has a service of that full name, running or not.
func (z *Zone) hasService(project, full string) bool {
	p := z.projects[project]
	return p != nil && p.services[full] || slices.Contains(z.stopped[project], full)
}

// preferProject filters the hosts of a name in place: where the client's compose project has
// that name, only the project's hosts remain.
func (z *Zone) preferProject(full string, client netip.Addr, hosts []netip.Addr) []netip.Addr {
	name := z.hosts.get(client).Project
	if name == "" {
		return hosts
	}
	member := func(a netip.Addr) bool { return z.hosts.get(a).Project == name }
	if !z.hasService(name, full) && !slices.ContainsFunc(hosts, member) {
		return hosts
	}
	return slices.DeleteFunc(hosts, func(a netip.Addr) bool { return !member(a) })
}

// peerName returns the name in the client's networks that a dotted name outside Domain stands for,
// or "". Such a name hides a public one, so it needs a relation to the client:
//   - NAME.stellar in the default network;
//   - NAME.CNI-NETWORK, if the client or a host of that name was attached by that CNI network;
//   - a name with dots of a host in the client's project, or in its CNI network on its node, or of
//     another project on its node in a network other than default.
func (z *Zone) peerName(name string, v view) string {
	asker := v.host
	related := func(h Host) bool {
		projects := asker.Project != "" && h.Project != ""
		// The asker's CNINetwork is that of the interface that the query has left by.
		cni := asker.CNINetwork != "" && h.CNINetwork != "" && (h.CNINetwork == asker.CNINetwork || h.Network != asker.Network)
		return projects && h.Project == asker.Project || h.Node == asker.Node && (cni || projects && h.Network != ipam.DefaultNetwork)
	}
	if found := z.search(name, v); z.hasHost(found, related) || z.hasService(asker.Project, found) {
		return found
	}
	dot := strings.LastIndexByte(name, '.')
	suffix := name[dot+1:]
	for _, network := range v.networks {
		clientUses := suffix == asker.CNINetwork && network == asker.Network || suffix == defaultCNINetwork && network == ipam.DefaultNetwork
		if full := HostName(name[:dot], network); z.hasHost(full, func(h Host) bool { return clientUses || h.CNINetwork == suffix }) {
			return full
		}
	}
	return ""
}
