package zone

import (
	"cmp"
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
	// services maps the full name of each of the project's services to the node on which the service was last seen. An
	// entry outlives the service's containers, so that the name of a stopped or recreated service does not resolve to
	// another project's container.
	services map[string]ipam.NodeID
	// removed holds the short names of the services that the user has removed from all machines. Such a service is
	// deleted from the services map when its last container leaves the zone.
	removed map[string]bool
}

func (p *project) addService(full string, node ipam.NodeID) {
	if _, known := p.services[full]; known || len(p.services) < maxProjectServices {
		p.services[full] = node
	}
}

func (z *Zone) joinProject(h Host) {
	if h.Project == "" || h.Name == "" {
		return
	}
	p := z.projects[h.Project]
	if p == nil {
		p = &project{services: map[string]ipam.NodeID{}, removed: map[string]bool{}}
		z.projects[h.Project] = p
	}
	p.hosts++
	for _, s := range h.sharedNames() {
		p.addService(HostName(s, h.Network), h.Node)
	}
}

func (z *Zone) leaveProject(h Host) {
	if p := z.projects[h.Project]; p != nil {
		if p.hosts--; p.hosts == 0 {
			delete(z.projects, h.Project)
		}
	}
}

// forgetRemoved is called with a container's previous Host after the container has changed or left the zone. If the
// user has removed the container's service from all machines, and no replica remains, the compose project stops
// reserving the service's name.
func (z *Zone) forgetRemoved(old Host) {
	p := z.projects[old.Project]
	if p == nil || len(p.removed) == 0 {
		return
	}
	for _, short := range old.sharedNames() {
		if p.removed[short] {
			z.forgetService(old.Project, HostName(short, old.Network))
		}
	}
}

// forgetService ends a compose project's reservation of a service name, so that the name may resolve to another
// project's containers. It does nothing while the project still has a container with that name.
func (z *Zone) forgetService(project, full string) {
	if !z.hasHost(full, func(h Host) bool { return h.Project == project }) {
		delete(z.projects[project].services, full)
	}
}

// InheritServices copies each project's remembered service names from an earlier zone into z. It must be called before
// any other goroutine uses z.
func (z *Zone) InheritServices(earlier *Zone) {
	earlier.mu.RLock()
	defer earlier.mu.RUnlock()
	for name, p := range z.projects {
		if old := earlier.projects[name]; old != nil {
			for full, node := range old.services {
				if _, running := p.services[full]; !running {
					p.addService(full, node)
				}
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

// PlacedServices lists the services, running or not, of the compose projects that span several machines. The outer key
// is the project, and the inner key is the service's name in lower case. The value is true if the service is assigned
// only to other nodes.
type PlacedServices map[string]map[string]bool

func (p PlacedServices) has(project, short string) bool {
	_, found := p[project][short]
	return found
}

func (p PlacedServices) isRemote(project, short string) bool { return p[project][short] }

// setPlaced replaces the list of compose services that are assigned to machines. If a service has dropped off the list,
// its project stops reserving the service's name once the last replica has stopped. The caller has locked z.
func (z *Zone) setPlaced(next PlacedServices) {
	for name, p := range z.projects {
		maps.DeleteFunc(p.removed, func(short string, _ bool) bool { return next.has(name, short) })
		for full := range p.services {
			if short, _ := splitHostName(full); z.placed.has(name, short) && !next.has(name, short) {
				p.removed[short] = true
				z.forgetService(name, full)
			}
		}
	}
	z.placed = next
}

// splitHostName is the inverse of HostName.
func splitHostName(full string) (short, network string) {
	name := strings.TrimSuffix(full, "."+Domain)
	dot := strings.LastIndexByte(name, '.')
	return name[:max(dot, 0)], name[dot+1:]
}

// lastNodeOf returns the node on which a project's service was seen last.
func (z *Zone) lastNodeOf(project, full string) (node ipam.NodeID, seen bool) {
	if p := z.projects[project]; p != nil {
		node, seen = p.services[full]
	}
	return node, seen
}

// hasService reports whether the querying container's compose project has a service, running or not, with the given
// fully qualified name. The list of services assigned to machines (z.placed) does not record networks. A service on
// that list is therefore assumed to be in the querying container's first network.
func (z *Zone) hasService(asker *Host, full string) bool {
	if _, seen := z.lastNodeOf(asker.Project, full); seen || slices.Contains(z.stopped[asker.Project], full) {
		return true
	}
	first := asker.Network
	if len(asker.Networks) > 0 {
		first = asker.Networks[0]
	}
	short, network := splitHostName(full)
	return network == first && z.placed.has(asker.Project, short)
}

// HidesFromDocker reports whether a query for a short name must be kept from Docker's DNS server, which could answer
// with another project's container. The result is true for a service of the client's project in two cases:
//   - The service is on another machine.
//   - The service is on this machine, and a local container outside the project has the same name in a network for
//     which isDockerNetwork is true.
//
// Other local services are left to Docker, which resolves them even while the agent is down. If network is not empty,
// only the name in that network is considered.
func (z *Zone) HidesFromDocker(client netip.Addr, short, network string, isDockerNetwork func(string) bool) bool {
	z.mu.RLock()
	defer z.mu.RUnlock()
	asker := z.hosts.get(client)
	if asker.Project == "" {
		return false
	}
	if network == "" && z.placed.isRemote(asker.Project, short) {
		return true
	}
	networks := asker.Networks
	if network != "" || len(networks) == 0 {
		networks = []string{cmp.Or(network, asker.Network)}
	}
	isOwn := func(h Host) bool { return h.Project == asker.Project }
	isOwnElsewhere := func(h Host) bool { return isOwn(h) && h.Node != asker.Node }
	isNamesake := func(h Host) bool { return !isOwn(h) && h.Node == asker.Node && isDockerNetwork(h.Network) }
	// A stopped Docker container appears in neither z.hosts nor z.stopped. To find its service, also check the services
	// assigned to machines (z.placed) and the services seen earlier (lastNodeOf).
	isLocalService := network == "" && z.placed.has(asker.Project, short)
	hasNamesake := false
	for _, network := range networks {
		full := HostName(short, network)
		projectHasName := z.hasHost(full, isOwn) || slices.Contains(z.stopped[asker.Project], full)
		lastNode, seen := z.lastNodeOf(asker.Project, full)
		stoppedElsewhere := seen && lastNode != asker.Node && !projectHasName
		if stoppedElsewhere || z.hasHost(full, isOwnElsewhere) {
			return true
		}
		isLocalService = isLocalService || projectHasName || seen
		hasNamesake = hasNamesake || z.hasHost(full, isNamesake)
	}
	return isLocalService && hasNamesake
}

// preferProject takes the addresses to which a name resolves, and filters that slice in place. If the client's compose
// project has a service or container with the name, only the addresses of that project's containers remain.
func (z *Zone) preferProject(full string, client netip.Addr, hosts []netip.Addr) []netip.Addr {
	asker := z.hosts.get(client)
	name := asker.Project
	if name == "" {
		return hosts
	}
	member := func(a netip.Addr) bool { return z.hosts.get(a).Project == name }
	if !z.hasService(&asker, full) && !slices.ContainsFunc(hosts, member) {
		return hosts
	}
	return slices.DeleteFunc(hosts, func(a netip.Addr) bool { return !member(a) })
}

// peerName maps a dotted name outside Domain to a full name in one of the client's networks, or returns "". A match
// shadows a public DNS name, so only these forms match:
//   - NAME.stellar, for a container in the default network;
//   - NAME.CNI-NETWORK, if the client or the container NAME was attached through that CNI network;
//   - the dotted name of a container in the client's compose project;
//   - the dotted name of a container on the client's node, if that container shares a CNI network with the client, or
//     belongs to another compose project and is in a network other than default.
func (z *Zone) peerName(name string, v view) string {
	asker := v.host
	related := func(h Host) bool {
		bothInProjects := asker.Project != "" && h.Project != ""
		if bothInProjects && h.Project == asker.Project {
			return true
		}
		if h.Node != asker.Node {
			return false
		}
		if bothInProjects && h.Network != ipam.DefaultNetwork {
			return true
		}
		if asker.CNINetwork == "" || h.CNINetwork == "" {
			return false
		}
		// The client's CNI network is known only for the interface that sent the query. If h is in one of the client's
		// other Stellar networks, assume that the two containers share a CNI network.
		return h.CNINetwork == asker.CNINetwork || h.Network != asker.Network
	}
	if found := z.search(name, v); z.hasHost(found, related) || z.hasService(&asker, found) {
		return found
	}
	dot := strings.LastIndexByte(name, '.')
	suffix := name[dot+1:]
	for _, network := range v.networks {
		namesClientNetwork := suffix == asker.CNINetwork && network == asker.Network
		namesDefaultNetwork := suffix == defaultCNINetwork && network == ipam.DefaultNetwork
		clientUses := namesClientNetwork || namesDefaultNetwork
		if full := HostName(name[:dot], network); z.hasHost(full, func(h Host) bool { return clientUses || h.CNINetwork == suffix }) {
			return full
		}
	}
	return ""
}
