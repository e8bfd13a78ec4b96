package diagnose

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/internal/base/input"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/service/inventory"
	"stellar.io/stellar/routes"
)

// A lookup has two steps. It collects the entries that match an argument best, and then chooses the one that is nearest to
// the source. For a name in the source's networks, DNS decides instead: Backend.forTarget has then already removed the
// containers that the name does not mean.

const hintTarget = "give a container that `stellar ps` lists, a node or an IP address"

// shortIDLength is the number of digits with which engines list a container's ID.
const shortIDLength = 12

// find returns the node, endpoint, client or address that an argument means.
func (t nameTable) find(typed string) (entry, error) {
	if address, err := api.ParseAddress(typed); err == nil {
		return t.atAddress(address), nil
	}
	if _, err := netip.ParsePrefix(typed); err == nil {
		return entry{}, api.Errorf(api.CodeInvalid, "%q is a prefix, not an address", typed).
			WithHint("give one address from the prefix")
	}
	return t.choose(typed, t.matches(typed))
}

// findWithServices is like find, but also finds a compose service that has no endpoint. Among the replicas of a service,
// it takes the most usable one.
func (t nameTable) findWithServices(typed string) (entry, error) {
	found, err := t.find(typed)
	involvesCompose := found.project != "" || t.source.project != ""
	mayBeService := involvesCompose && found.isContainer() && !isAddress(typed)
	if err == nil && !mayBeService {
		return found, nil
	}
	named := filter(t.services(), func(s api.ServiceInstance) bool { return namesService(typed, s) })
	if len(named) == 0 {
		return found, err
	}
	candidates := t.matches(typed)
	for _, s := range named {
		isOfInstance := func(e entry) bool { return t.belongsTo(e, s) }
		switch {
		case !isMostUsable(s, named):
			candidates = slices.DeleteFunc(candidates, isOfInstance)
		case !slices.ContainsFunc(candidates, isOfInstance):
			candidates = append(candidates, t.entryOf(s))
		}
	}
	return t.choose(typed, candidates)
}

// atAddress returns the endpoint or the node with an address, or else an entry for the address alone.
func (t nameTable) atAddress(address netip.Addr) entry {
	ipv4, isMapped := t.prefix.IPv4(address)
	for _, e := range slices.Concat(t.endpoints, t.nodes) {
		if e.address == address || isMapped && cmp.Or(e.subnetAddress, e.address) == ipv4 {
			return e
		}
	}
	return entry{name: address.String(), address: address}
}

// matches returns the entries that match a name best, one for each container. From best to worst, the name is a container's
// ID, a node, a name from Docker or nerdctl, a name in DNS, a client, or the beginning of a long ID.
func (t nameTable) matches(typed string) []entry {
	want := api.ParseEndpointRef(typed)
	byFit := map[server.Fit][]entry{}
	for _, e := range t.endpoints {
		fit := e.fit(want.Container)
		if fit != server.NoFit && (want.Namespace == "" || want.Namespace == e.ref.Namespace) {
			byFit[fit] = append(byFit[fit], e)
		}
	}
	if byID := byFit[server.FitID]; len(byID) > 0 {
		return groupByContainer(byID)
	}
	if nodes := filter(t.nodes, func(n entry) bool { return n.name == typed }); len(nodes) > 0 {
		return nodes
	}
	// The names from nerdctl are not replicated. Asking all nodes is worthwhile only for a local one, or as a last resort.
	if byName := byFit[server.FitName]; len(byName) > 0 || len(byFit) == 0 {
		if all := slices.Concat(byName, t.remoteWithEngineName(want)); len(all) > 0 {
			return groupByContainer(all)
		}
	}
	if inDNS := byFit[server.FitDNS]; len(inDNS) > 0 {
		return groupByContainer(oneForEachPod(inDNS))
	}
	isNamedClient := func(c entry) bool { return c.name == typed || c.name == routes.ClientPeer(typed) }
	if clients := filter(t.clients, isNamedClient); len(clients) > 0 {
		return clients
	}
	return groupByContainer(byFit[server.FitBeginning])
}

// fit says how well a name without a namespace matches an endpoint.
func (e entry) fit(typed string) server.Fit {
	best := server.FitOf(typed, e.ref.Container, e.engineName, "")
	for _, name := range e.dnsNames {
		best = max(best, server.FitOf(typed, e.ref.Container, e.engineName, name))
	}
	return best
}

// remoteWithEngineName returns the endpoints of other nodes whose containers have a name from Docker or nerdctl.
func (t nameTable) remoteWithEngineName(want api.EndpointRef) (found []entry) {
	if t.remoteEndpoints == nil || want.Container == "" {
		return nil
	}
	for _, remote := range t.remoteEndpoints() {
		if remote.Name != want.Container || want.Namespace != "" && want.Namespace != remote.Namespace {
			continue
		}
		for _, e := range t.endpoints {
			isOfContainer := e.ref.Namespace == remote.Namespace && e.ref.Container == remote.Container
			if isOfContainer && e.address == remote.Address {
				e.engineName = remote.Name
				found = append(found, e)
			}
		}
	}
	return found
}

// oneForEachPod keeps the first endpoint at each address. All containers of a pod have its host name and its address.
func oneForEachPod(endpoints []entry) (kept []entry) {
	for _, e := range endpoints {
		isInSamePod := func(other entry) bool { return other.node == e.node && other.address == e.address }
		if !e.address.IsValid() || !slices.ContainsFunc(kept, isInSamePod) {
			kept = append(kept, e)
		}
	}
	return kept
}

// choose returns the candidate that is nearest to the source, or an error if there is not exactly one.
func (t nameTable) choose(typed string, candidates []entry) (entry, error) {
	if len(candidates) == 0 {
		return entry{}, api.Errorf(api.CodeNotFound, "no container, node or address %.80q", typed).
			WithHint(input.Suggest(typed, t.shortNames(), hintTarget))
	}
	hasName := func(e entry) bool { return e.fit(api.ParseEndpointRef(typed).Container) != server.FitBeginning }
	if slices.ContainsFunc(candidates, hasName) { // An ambiguous beginning of an ID is a mistake.
		candidates = t.nearest(filter(candidates, hasName))
	}
	first := candidates[0]
	isOtherOwner := func(e entry) bool {
		return first.service == nil || e.service == nil || !sameService(*first.service, *e.service)
	}
	if !slices.ContainsFunc(candidates[1:], isOtherOwner) {
		return first, nil
	}
	hint := "give the address"
	if first.service != nil {
		hint = "give the container's name, which `stellar service ls -o wide` shows"
	}
	const message = "%q is ambiguous, with %d matches: %s"
	return entry{}, api.Errorf(api.CodeConflict, message, typed, len(candidates), t.list(candidates)).WithHint(hint)
}

// nearest keeps the candidates that are nearest to the source.
func (t nameTable) nearest(candidates []entry) []entry {
	source := t.source
	return prefer(candidates,
		func(e entry) bool { return e.project != "" && e.project == source.project },
		func(e entry) bool { return slices.ContainsFunc(e.networks(), source.isInNetwork) },
		func(e entry) bool { return source.isContainer() && e.namespace() == source.namespace() },
		func(e entry) bool { return e.node == source.node },
		func(e entry) bool { return e.service == nil },
		func(e entry) bool { return e.node == t.localNode },
	)
}

// networks returns the networks of a container's matching endpoints, or a service's networks.
func (e entry) networks() (networks []string) {
	if e.service != nil {
		return e.service.Networks
	}
	for _, endpoint := range e.alternatives() {
		if endpoint.network != "" {
			networks = append(networks, endpoint.network)
		}
	}
	return networks
}

func (e entry) isInNetwork(network string) bool { return slices.Contains(e.networks(), network) }

// namespace returns a container's containerd namespace as DNS sees it.
func (e entry) namespace() string {
	if e.service != nil {
		return zone.NamespaceOf(e.service.Namespace + "/" + e.service.Container)
	}
	return zone.NamespaceOf(e.ref.String())
}

// shortNames returns the short names of the nodes and containers, as candidates for correcting a misspelled name.
func (t nameTable) shortNames() (names []string) {
	for _, n := range t.nodes {
		names = append(names, n.name)
	}
	for _, e := range t.endpoints {
		names = append(names, cmp.Or(e.engineName, e.ref.Container))
		for _, full := range e.dnsNames {
			short, _, _ := strings.Cut(full, ".")
			names = append(names, short)
		}
	}
	return names
}

// list describes the first few containers or services for a message.
func (t nameTable) list(entries []entry) string {
	var texts []string
	for _, e := range entries {
		text := e.name
		if e.engineName != "" {
			text += ", called " + e.engineName + ","
		}
		text += " on node " + t.nodeName(e.node)
		if e.address.IsValid() {
			text += fmt.Sprintf(" (%s)", e.address)
		}
		texts = append(texts, text)
	}
	return listNames(texts)
}

// namesService reports whether the typed name refers to the instance. The accepted forms are SERVICE, SERVICE.NETWORK,
// the container's name and the container's ID.
func namesService(typed string, s api.ServiceInstance) bool {
	want := api.ParseEndpointRef(typed)
	if want.Namespace != "" && want.Namespace != s.Namespace {
		return false
	}
	var dnsName string
	if labels := strings.Split(strings.ToLower(want.Container), "."); len(labels) > 1 {
		network := labels[1]
		// A service without a container reports no networks. In that case, accept any network of the service's project.
		// The names of these networks begin with "PROJECT-".
		wasInNetwork := len(s.Networks) == 0 && strings.HasPrefix(network, s.Project+"-")
		if wasInNetwork || slices.Contains(s.Networks, network) {
			dnsName = zone.FullName(s.Service, "", network)
		}
	}
	return strings.EqualFold(want.Container, s.Service) || namesContainer(want.Container, s.Container, s.Name, dnsName)
}

// namesContainer is like server.FitOf, but accepts only a long beginning of the ID. A short name such as "db" is valid
// hexadecimal, and could match the ID of a stopped container by accident.
func namesContainer(typed, id, name, dnsName string) bool {
	fit := server.FitOf(typed, id, name, dnsName)
	return fit > server.FitBeginning || fit == server.FitBeginning && len(typed) >= shortIDLength
}

func sameService(a, b api.ServiceInstance) bool {
	return a.Project == b.Project && a.Service == b.Service
}

// isMostUsable reports whether no other instance of the same service is more usable than s.
func isMostUsable(s api.ServiceInstance, all []api.ServiceInstance) bool {
	return !slices.ContainsFunc(all, func(other api.ServiceInstance) bool {
		return sameService(s, other) && inventory.CompareUsability(other, s) < 0
	})
}

// belongsTo reports whether an endpoint belongs to an instance. An instance on an unreachable node has no container ID,
// so it is matched by its project and its service's name instead.
func (t nameTable) belongsTo(e entry, s api.ServiceInstance) bool {
	if !e.isContainer() || t.nodeName(e.node) != s.Node {
		return false
	}
	if s.Container != "" {
		return e.ref.Container == s.Container
	}
	return e.project == s.Project && e.fit(s.Service) != server.NoFit
}

// entryOf returns the entry of an instance's container, or of the service itself if it has no endpoint.
func (t nameTable) entryOf(s api.ServiceInstance) entry {
	if own := filter(t.endpoints, func(e entry) bool { return t.belongsTo(e, s) }); len(own) > 0 {
		return groupByContainer(own)[0]
	}
	e := entry{name: s.Project + "/" + s.Service, project: s.Project, service: &s}
	for _, n := range t.nodes {
		if n.name == s.Node {
			e.node = n.node
		}
	}
	return e
}

// serviceOf returns the compose service instance of an entry, or nil if no node reports one.
func (t nameTable) serviceOf(e entry) *api.ServiceInstance {
	if e.service != nil || e.project == "" {
		return e.service
	}
	for _, s := range t.services() {
		if s.Container != "" && t.belongsTo(e, s) {
			return &s
		}
	}
	return nil
}

// findSource is like find, and fails if no packets can be sent from the result.
func (t nameTable) findSource(typed string) (entry, error) {
	from, err := t.find(typed)
	if err != nil {
		return from, err
	}
	return from, from.checkSource()
}

// checkSource returns an error if no packets can be sent from the entry.
func (e entry) checkSource() error {
	switch {
	case e.node == "":
		return api.Errorf(api.CodeInvalid, "%s belongs to no container and no node of this cluster", e.name).
			WithHint(hintTarget)
	case e.isClient:
		return api.Errorf(api.CodeInvalid, "cannot send from %s, which has no agent", e.name).WithHint(hintTarget)
	case e.down != "":
		return api.Errorf(api.CodeConflict, "%s has no network: it is %s", e.name, e.down).WithHint(hintEndpoint)
	}
	return nil
}

const hintEndpoint = "`stellar endpoint ls -o wide` on its node says why"

// findTarget is like find, and fails if the result has no address.
func (t nameTable) findTarget(typed string) (entry, error) {
	to, err := t.find(typed)
	switch {
	case err != nil || to.address.IsValid():
		return to, err
	case to.down != "":
		return to, api.Errorf(api.CodeConflict, "%s has no address: it is %s", to.name, to.down).WithHint(hintEndpoint)
	}
	return to, api.Errorf(api.CodeConflict, "%s has no address", to.name).
		WithHint(hintEndpoint + ", `stellar node ls` shows the nodes' addresses")
}

func isAddress(typed string) bool {
	_, err := api.ParseAddress(typed)
	return err == nil
}

func isNotFound(err error) bool { return err != nil && api.CodeOf(err) == api.CodeNotFound }

// filter returns a new list of the items to keep.
func filter[T any](items []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(items), func(item T) bool { return !keep(item) })
}

// prefer applies each preference in turn as a filter, but skips one that no remaining item has.
func prefer[T any](items []T, preferences ...func(T) bool) []T {
	for _, isPreferred := range preferences {
		if slices.ContainsFunc(items, isPreferred) {
			items = filter(items, isPreferred)
		}
	}
	return items
}
