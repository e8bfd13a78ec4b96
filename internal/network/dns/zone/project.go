package zone

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/ipam"
)

// defaultCNINetwork is the CNI network name that `stellar cni install` gives to the default network.
const defaultCNINetwork = "stellar"

// maxProjectServices is the maximum number of service names that the zone remembers per project.
const maxProjectServices = 1024

// composeProject is a compose project with at least one host in the zone.
type composeProject struct {
	hosts int
	// services records the node on which each service was last seen, by fully qualified name. Entries remain after the
	// containers are gone. Otherwise a stopped or recreated service's name could resolve to another project's
	// container.
	services map[string]ipam.NodeID
	// removed holds the short names of the services that the user has removed from all machines. Such a service is
	// deleted from the services map when its last container leaves the zone.
	removed map[string]bool
}

func (p *composeProject) addService(full string, node ipam.NodeID) {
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
		p = &composeProject{services: map[string]ipam.NodeID{}, removed: map[string]bool{}}
		z.projects[h.Project] = p
	}
	p.hosts++
	for _, s := range h.sharedNames() {
		p.addService(HostName(s, h.Network), h.Node)
	}
}

func (z *Zone) leaveProject(h Host) {
	if p := z.projects[h.Project]; p != nil {
		p.hosts--
		if p.hosts == 0 {
			delete(z.projects, h.Project)
		}
	}
}

// forgetRemoved frees the name of a removed compose service once its last replica is gone. Call it whenever a container
// changes or leaves the zone, and pass the container's previous Host.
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

// StoppedServices lists the services that have a stopped container on this node. It maps each compose project to fully
// qualified service names.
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

// setPlaced replaces the list of services in multi-machine compose projects. The caller has locked z.
func (z *Zone) setPlaced(next PlacedServices) {
	for name, p := range z.projects {
		maps.DeleteFunc(p.removed, func(short string, _ bool) bool { return next.has(name, short) })
		for full := range p.services {
			if short, _ := splitHostName(full); z.placed.has(name, short) && !next.has(name, short) {
				// The service was removed from its project. Free its name now, or when its last replica stops.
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

// hasService reports whether a fully qualified name belongs to a service in the querying container's compose project.
// Stopped services count too.
func (z *Zone) hasService(asker *Host, full string) bool {
	if _, seen := z.lastNodeOf(asker.Project, full); seen || slices.Contains(z.stopped[asker.Project], full) {
		return true
	}
	// z.placed lists services without their networks. Assume that they are in the querying container's first network.
	first := asker.Network
	if len(asker.Networks) > 0 {
		first = asker.Networks[0]
	}
	short, network := splitHostName(full)
	return network == first && z.placed.has(asker.Project, short)
}

// HidesFromDocker reports whether a query for a service name, such as "db", must bypass Docker's DNS server, because
// Docker could answer with another project's container.
//
// The result is true if the service belongs to the client's compose project, and one of these conditions holds:
//   - The service is on another machine.
//   - Docker knows a local container with the same name outside the project.
//
// Other local services are left to Docker, which resolves them even while the agent is down.
//
// If network is not empty, only that network is checked. The callback isDockerNetwork reports whether a Stellar network
// has a corresponding Docker network.
func (z *Zone) HidesFromDocker(client netip.Addr, short, network string, isDockerNetwork func(string) bool) bool {
	z.mu.RLock()
	defer z.mu.RUnlock()
	asker := z.hosts.get(client)
	if asker.Project == "" {
		return false
	}
	// If a local container has reserved the name, an unrelated project that is named like the client's does not count.
	r := z.reservationIn(short, network, &asker)
	if network == "" {
		r = z.reservationFor(short, new(z.viewOf(client)))
	}
	scope := z.scopeOf(short, &asker)
	isProjectOn := func(node ipam.NodeID) bool { return scope.includesNode(node) && (r == nil || r.isProjectOn(node)) }
	placedCounts := scope.includesPlaced() && (r == nil || r.isSplit())
	isPlaced := network == "" && z.placed.has(asker.Project, short) && placedCounts
	if isPlaced && z.placed.isRemote(asker.Project, short) {
		return true
	}
	networks := asker.Networks
	if network != "" || len(networks) == 0 {
		networks = []string{cmp.Or(network, asker.Network)}
	}
	isOwn := func(h Host) bool { return h.Project == asker.Project && isProjectOn(h.Node) }
	isOwnElsewhere := func(h Host) bool { return isOwn(h) && h.Node != asker.Node }
	isNamesake := func(h Host) bool { return !isOwn(h) && h.Node == asker.Node && isDockerNetwork(h.Network) }
	// Find out whether the client's project has this service on this machine, even if the service is stopped. The zone
	// does not track stopped Docker containers. A service therefore also counts if the project lists it, or if it was
	// seen running earlier.
	isLocalService := isPlaced
	hasNamesake := false
	for _, network := range networks {
		full := HostName(short, network)
		projectHasName := z.hasHost(full, isOwn) || slices.Contains(z.stopped[asker.Project], full)
		lastNode, seen := z.lastNodeOf(asker.Project, full)
		// An unrelated project's service of this name replaces the memory of the client's own service.
		isLocalService = isLocalService || seen && scope.isStoppedHere()
		seen = seen && isProjectOn(lastNode)
		stoppedElsewhere := seen && lastNode != asker.Node && !projectHasName
		if stoppedElsewhere || z.hasHost(full, isOwnElsewhere) {
			return true
		}
		isLocalService = isLocalService || projectHasName || seen
		hasNamesake = hasNamesake || z.hasHost(full, isNamesake)
	}
	return isLocalService && hasNamesake
}

// preferProject narrows a name's addresses to the containers in the client's compose project. If the project has no
// service or container with that name, all addresses are kept. An unrelated project that is named like the client's
// counts only within projectScope. The hosts slice is modified in place.
func (z *Zone) preferProject(full string, client netip.Addr, hosts []netip.Addr) []netip.Addr {
	asker := z.hosts.get(client)
	name := asker.Project
	if name == "" {
		return hosts
	}
	short, _ := splitHostName(full)
	scope := z.scopeOf(short, &asker)
	hosts = slices.DeleteFunc(hosts, func(a netip.Addr) bool { return scope.hides(z.hosts.get(a)) })
	member := func(a netip.Addr) bool { return z.hosts.get(a).Project == name }
	if !z.hasService(&asker, full) && !slices.ContainsFunc(hosts, member) {
		return hosts
	}
	return slices.DeleteFunc(hosts, func(a netip.Addr) bool { return !member(a) })
}

// peerName expands a dotted name, such as db.stellar, to the fully qualified name of a container in the client's
// networks. It returns "" if no container matches. A match hides a public DNS name, so only these forms are accepted:
//   - <container>.stellar, for a container in the default network.
//   - <container>.<CNI network>, if the client or the container uses that CNI network.
//   - A container's own dotted name, such as api.example.com, if the container is related to the client (see below).
func (z *Zone) peerName(name string, v view) string {
	asker := v.host
	// The container h is related to the client in three cases:
	//   - Both are in the same compose project.
	//   - Both are on the same node and share a CNI network.
	//   - Both are compose containers on the same node, and h is outside the default network.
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
		// A client can have several interfaces, but asker.CNINetwork describes only the interface that sent the query.
		// If the client reaches h through another interface, assume that the CNI networks match.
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
