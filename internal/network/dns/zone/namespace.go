package zone

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/ipam"
)

// Production and staging may be two containerd namespaces that use the same names in one network. A name that the
// client's own namespace has leads only to that namespace's containers, even while they are stopped or being recreated.

// NamespaceOf returns the namespace of an owner of the form NAMESPACE/ID. Docker's namespace counts as the default one,
// because a service may run on both engines.
func NamespaceOf(owner string) string {
	namespace, _, hasNamespace := strings.Cut(owner, "/")
	if !hasNamespace || namespace == "" || dockerstate.PlainNamespace(namespace) == dockerstate.Namespace {
		return ipam.DefaultNamespace
	}
	return namespace
}

// Namespace returns the containerd namespace among whose names the host's names count.
func (h Host) Namespace() string {
	if h.Kind == KindAttachment {
		return ipam.DefaultNamespace
	}
	return NamespaceOf(h.Owner)
}

// namespacedName is a fully qualified name of a container in a namespace. If project is set, the container is also in
// that compose project.
type namespacedName struct{ namespace, project, full string }

// namespacedNames returns each name of h without a project and, if h has a project, with it.
func (h Host) namespacedNames() (list []namespacedName) {
	if h.Name == "" {
		return nil
	}
	for _, short := range slices.Concat(h.ownNames(), h.sharedNames()) {
		name := namespacedName{namespace: h.Namespace(), full: HostName(short, h.Network)}
		list = append(list, name)
		if h.Project != "" {
			name.project = h.Project
			list = append(list, name)
		}
	}
	return list
}

// namespaceIndex knows the namespaces of the zone's hosts, and the names of their containers that do not run.
type namespaceIndex struct {
	hosts      map[string]int                  // the number of hosts in each namespace
	unattached map[netip.Addr][]namespacedName // see Update.Unattached
	stopped    map[namespacedName]int          // how often unattached has each name
	// departed holds the time until which a namespace keeps a name that one of its containers has lost.
	departed  map[namespacedName]time.Time
	nextSweep time.Time
}

func newNamespaceIndex() namespaceIndex {
	return namespaceIndex{
		hosts: map[string]int{}, unattached: map[netip.Addr][]namespacedName{},
		stopped: map[namespacedName]int{}, departed: map[namespacedName]time.Time{},
	}
}

// replace records that next takes the place of old, or of an unattached lease, at next.Addr. A host without a name
// stands for none.
func (x *namespaceIndex) replace(old, next Host) {
	lost := x.unattached[next.Addr]
	for _, name := range lost {
		addCount(x.stopped, name, -1)
	}
	delete(x.unattached, next.Addr)
	if next.Name != "" {
		addCount(x.hosts, next.Namespace(), 1)
	}
	if len(x.hosts) > 1 { // With one namespace, no name can lead to a wrong one.
		x.noteDepartures(append(lost, old.namespacedNames()...), next.namespacedNames())
	}
	if old.Name != "" {
		addCount(x.hosts, old.Namespace(), -1)
	}
}

// noteDepartures keeps the names that a container has lost for RemovalGrace.
func (x *namespaceIndex) noteDepartures(before, after []namespacedName) {
	now := time.Now()
	if now.After(x.nextSweep) {
		maps.DeleteFunc(x.departed, func(_ namespacedName, until time.Time) bool { return now.After(until) })
		x.nextSweep = now.Add(RemovalGrace)
	}
	for _, name := range before {
		if !slices.Contains(after, name) {
			x.departed[name] = now.Add(RemovalGrace)
		}
	}
}

// addUnattached records the names of a container that does not run. The zone must have no host at h.Addr.
func (x *namespaceIndex) addUnattached(h Host) {
	x.replace(Host{}, Host{Addr: h.Addr})
	x.unattached[h.Addr] = h.namespacedNames()
	for _, name := range x.unattached[h.Addr] {
		addCount(x.stopped, name, 1)
	}
}

// keeps reports whether a namespace has a name although no running container may have it.
func (x *namespaceIndex) keeps(name namespacedName) bool {
	until, hasDeparted := x.departed[name]
	return x.stopped[name] > 0 || hasDeparted && time.Now().Before(until)
}

// addCount changes a counter, and deletes it at zero.
func addCount[K comparable](counts map[K]int, key K, by int) {
	counts[key] += by
	if counts[key] == 0 {
		delete(counts, key)
	}
}

// namespaceToPrefer returns the client's namespace. The boolean is false if the client is no container, or if the zone
// has no host of another namespace. The caller has locked z.
func (z *Zone) namespaceToPrefer(client *Host, addr netip.Addr) (namespace string, prefers bool) {
	namespace = client.Namespace() // A plain client is in the default namespace, and has no host yet.
	others := len(z.namespaces.hosts)
	if z.namespaces.hosts[namespace] > 0 {
		others--
	}
	isContainer := client.Name != "" || z.plain[addr]
	return namespace, others > 0 && isContainer && !z.isLaptop(addr)
}

// preferNamespace narrows a name's addresses to the client's namespace, if that namespace has the name. The client's
// compose project comes first: if hosts holds only containers of that project, other containers of the namespace do not
// count. The hosts slice is modified in place. The caller has locked z.
func (z *Zone) preferNamespace(full string, client netip.Addr, hosts []netip.Addr) []netip.Addr {
	asker := z.hosts.get(client)
	namespace, prefers := z.namespaceToPrefer(&asker, client)
	if !prefers {
		return hosts
	}
	name := namespacedName{namespace: namespace, full: full}
	if !slices.ContainsFunc(hosts, func(a netip.Addr) bool { return z.hosts.get(a).Project != asker.Project }) {
		name.project = asker.Project
	}
	if !z.runs(name) && !z.namespaces.keeps(name) {
		return hosts
	}
	return slices.DeleteFunc(hosts, func(a netip.Addr) bool { return z.hosts.get(a).Namespace() != namespace })
}

// runs reports whether a running container has the name. The caller has locked z.
func (z *Zone) runs(name namespacedName) bool {
	return z.hasHost(name.full, func(h Host) bool {
		return h.Namespace() == name.namespace && (name.project == "" || h.Project == name.project)
	})
}

// searchNamespace corrects the result of a search in the client's networks. If found leads only to other namespaces, and
// the client's namespace has the short name in another of these networks, that network answers. The caller has locked z.
func (z *Zone) searchNamespace(short, found string, v *view) string {
	namespace, prefers := z.namespaceToPrefer(&v.host, v.client)
	hasRecords := z.records[found] != nil
	if found == "" || !prefers || hasRecords {
		return found
	}
	for _, hasName := range []func(namespacedName) bool{z.runs, z.namespaces.keeps} {
		for _, network := range v.networks {
			if full := HostName(short, network); hasName(namespacedName{namespace: namespace, full: full}) {
				return full
			}
		}
	}
	return found
}
