package agent

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
)

// An interface keeps its name when the container joins or leaves other networks, because its IP address depends on that
// name. Each address is leased to an ipam.Owner, which identifies a container and an interface name. If eth1 were
// renamed to eth0, it would count as a different owner and get a different address.
//
// The agent needs no extra state to remember the names: each lease records both the interface and its network.

const (
	// Stellar's first interface is named defaultIfname, or secondaryIfname if the container also has a network that
	// Stellar does not provide. Further interfaces get higher numbers.
	defaultIfname   = defaultPrefix + "0"
	secondaryIfname = secondaryPrefix + "0"

	defaultPrefix   = "eth"
	secondaryPrefix = "stellar"
	// connectedPrefix takes the place of secondaryPrefix in a connected network, so that a container's own firewall rules
	// for eth+ cover the interface. Docker puts only digits after "eth".
	connectedPrefix = defaultPrefix + secondaryPrefix
)

// assigner matches a container's records to the networks that the container requests. There is one record for each
// requested network, called a current record. The assigner also chooses each record's interface name and role.
type assigner struct {
	agent *Agent
	c     *container
}

// assignment pairs a membership with its interface.
type assignment struct {
	membership
	had    *record // the container's existing record in this network, or nil
	ifname string
	wanted string // the name that the interface gets at the container's next start
}

// assign updates the container's records so that there is one current record for each membership in list, in the same
// order. It retires all other records, which are then called former records. refused is non-nil if the whole container
// is rejected.
func (s *assigner) assign(c *events.Container, list []membership, refused *labels.RejectError) {
	unwanted := len(list) == 0 && refused == nil
	if refused != nil {
		list = s.keptMemberships(refused)
	}
	if len(list) == 0 {
		list = []membership{{refused: refused, request: s.c.requested.base()}}
	}
	all := make([]assignment, len(list))
	for i, m := range list {
		all[i] = assignment{membership: m, had: s.recordIn(m.network)}
	}
	if len(all) == 1 && all[0].had == nil && s.c.isOwn(s.c.shared.records[0]) {
		all[0].had = slices.MinFunc(s.c.current(), func(x, y *record) int { return cmp.Compare(x.owner.Interface, y.owner.Interface) })
	}
	s.nameInterfaces(c, all)
	s.replaceRecords(c, all)
	s.agent.mu.Lock()
	defer s.agent.mu.Unlock()
	for _, r := range s.c.former() {
		if refused == nil || !s.c.isOwn(r) {
			listed := slices.ContainsFunc(list, func(m membership) bool { return m.network == r.shared.network })
			leftNetwork := r.shared.network != "" && !listed
			r.dropped = s.c.isOwn(r) && (unwanted || leftNetwork)
		}
		if !r.dropped {
			r.shared.shown = Endpoint{}
		}
	}
}

// keptMemberships returns the networks in which a rejected container already has a lease. A rejection does not remove
// the container from these networks.
func (s *assigner) keptMemberships(refused *labels.RejectError) (list []membership) {
	for _, r := range s.c.shared.records {
		lease, leased := s.agent.cfg.Leases.Lookup(r.owner)
		listed := slices.ContainsFunc(list, func(m membership) bool { return m.network == lease.Network })
		keepsLease := leased && s.c.isOwn(r) && !r.dropped
		if keepsLease && !listed {
			list = append(list, membership{network: lease.Network, refused: refused, request: s.c.requested.forNetwork(lease.Network, lease.Network)})
		}
	}
	return list
}

// networkOfRecord returns the network of the record's lease, or the requested network if there is no lease. It returns
// "" if neither is known.
func (a *Agent) networkOfRecord(r *record) string {
	lease, _ := a.cfg.Leases.Lookup(r.owner) // Without a lease, lease.Network is empty.
	return cmp.Or(lease.Network, r.shared.network)
}

// recordIn returns the container's record for a network, or nil.
//
// Several records can match, because the record of a replaced interface stays until it has been cleaned up. recordIn
// chooses the record that is in use. If all matches await cleanup, it prefers one that still has an endpoint.
func (s *assigner) recordIn(network string) (found *record) {
	if network == "" {
		return nil
	}
	for i, r := range s.c.shared.records {
		inNetwork := !r.misplaced && s.c.isOwn(r) && s.agent.networkOfRecord(r) == network
		switch {
		case !inNetwork:
		case i <= s.c.shared.more:
			return r
		case found == nil || found.endpoint == nil && r.endpoint != nil:
			found = r
		}
	}
	return found
}

// nameInterfaces gives each assignment a unique interface name.
func (s *assigner) nameInterfaces(c *events.Container, all []assignment) {
	isWanted := func(name string) bool {
		return slices.ContainsFunc(all, func(a assignment) bool { return a.wanted == name })
	}
	inUse := func(name string) bool {
		return slices.ContainsFunc(all, func(a assignment) bool { return a.ifname == name })
	}
	free := func(a *assignment, position int) string {
		prefix := s.ifnamePrefix(a.network)
		for n := -1; ; n++ {
			name := prefix + strconv.Itoa(n)
			if n < 0 {
				name = prefix + strconv.Itoa(position)
			}
			usedByOther := inUse(name) && name != a.ifname
			if isWanted(name) || usedByOther || s.c.foreignIfnames[name] {
				continue
			}
			// A rejected network gets no interface, but its record still needs a name. In a container with several
			// networks, give it a name without a lease, because a leased name may belong to a network that the
			// container is still leaving.
			if a.refused == nil || len(all) == 1 || !s.hasLease(name) {
				return name
			}
		}
	}
	for i := range all {
		a := &all[i]
		if s.c.keepsIfname(c, a) && !inUse(a.had.owner.Interface) {
			a.ifname = a.had.owner.Interface
		}
		if a.config != nil && !isWanted(a.config.Ifname) {
			a.wanted = a.config.Ifname
		}
	}
	for i := range all {
		if a := &all[i]; a.wanted == "" && a.had != nil {
			if name := a.had.owner.Interface; s.isUsualIfname(name, a.network) && !isWanted(name) && !s.c.foreignIfnames[name] {
				a.wanted = name
			}
		}
	}
	for i := range all {
		a := &all[i]
		if a.wanted == "" {
			a.wanted = free(a, i)
		}
		if a.ifname == "" && inUse(a.wanted) {
			a.ifname = free(a, i)
		}
		a.ifname = cmp.Or(a.ifname, a.wanted)
	}
}

// ifnamePrefix returns the prefix for the name of a new interface in a network.
func (s *assigner) ifnamePrefix(network string) string {
	switch {
	case s.c.connection(network).Connected && s.agent.cfg.Networks.NamesInterfacesEth(network):
		return connectedPrefix
	case s.c.secondary || s.c.byCNI(): // The CNI client may need eth1 for another network.
		return secondaryPrefix
	}
	return defaultPrefix
}

// isUsualIfname reports whether an interface in a network may have this name at the next start. A secondary interface with
// a lease keeps its name when its network is connected or disconnected, because its address depends on that name.
func (s *assigner) isUsualIfname(name, network string) bool {
	prefix := s.ifnamePrefix(network)
	staysSecondary := prefix != defaultPrefix && isSecondaryIfname(name)
	return numbered(name, prefix) || staysSecondary && s.hasLease(name)
}

func isSecondaryIfname(name string) bool {
	return numbered(name, secondaryPrefix) || numbered(name, connectedPrefix)
}

// numbered reports whether name consists of prefix followed by a number.
func numbered(name, prefix string) bool {
	digits, ok := strings.CutPrefix(name, prefix)
	_, err := strconv.ParseUint(digits, 10, 16)
	return ok && err == nil
}

// hasLease reports whether the container has a lease under an interface name.
func (s *assigner) hasLease(ifname string) bool {
	_, leased := s.agent.cfg.Leases.Lookup(s.c.ownerFor(ifname))
	return leased
}

// keepsIfname reports whether an existing interface must keep its name for now. An interface is not renamed while a
// task may be using it, or while the container requests no network.
func (c *container) keepsIfname(now *events.Container, a *assignment) bool {
	if a.had == nil {
		return false
	}
	if a.config == nil {
		return true
	}
	name := a.had.owner.Interface
	nameIsTaken := c.ownNetwork && name == defaultIfname || c.foreignIfnames[name]
	if a.had.endpoint == nil || nameIsTaken || a.mustReplaceNow() {
		return false
	}
	return c.nsByPath || !a.had.taskOver(now)
}

// mustReplaceNow reports whether the existing interface has the wrong name and must be replaced immediately. Normally,
// a new name takes effect at the container's next start. There are two exceptions:
//   - An attach request specifies the new name, so a client is waiting for that interface.
//   - The container has moved to or from a Docker bridge. Its record uses the bridge's name as the interface name.
func (a *assignment) mustReplaceNow() bool {
	if a.had == nil {
		return false
	}
	if a.config != nil && (a.had.onDockerBridge() || dockerstate.IsBridgeName(a.config.Ifname)) {
		return a.config.Ifname != a.had.owner.Interface
	}
	hasActiveRequest := a.refused == nil && a.request != nil && !a.request.Down
	return hasActiveRequest && a.request.Ifname != "" && a.request.Ifname != a.had.owner.Interface
}

// taskOver reports whether the endpoint's task is known to have exited.
func (r *record) taskOver(c *events.Container) bool {
	if r.proc == nil {
		return stateOf(c.Task) == taskNone
	}
	pid := livePID(c.Task)
	return r.proc.Exited() || pid != 0 && pid != r.proc.PID()
}

// replaceRecords replaces the container's current records with one record for each assignment. It reuses an existing
// record where possible, and creates a new one otherwise.
func (s *assigner) replaceRecords(c *events.Container, all []assignment) {
	var next []*record
	for _, a := range all {
		r := &record{owner: s.c.ownerFor(a.ifname)}
		if i := slices.IndexFunc(s.c.shared.records, func(have *record) bool { return have.owner == r.owner }); i >= 0 {
			r = s.c.shared.records[i]
		}
		next = append(next, r)
	}
	retired := map[*record]*record{}
	for _, r := range s.c.current() {
		if !slices.Contains(next, r) {
			// A container can be deleted and recreated with the same ID. If the agent attributes the new container's
			// task event to the old container, it creates the old container's endpoint in the new container's
			// namespace. Such an endpoint is called misplaced.
			misplaced := r.alive() && r.proc.PID() == livePID(c.Task) && !s.c.isOwn(r)
			renamed := slices.ContainsFunc(all, func(a assignment) bool { return a.had == r && a.mustReplaceNow() })
			retired[r] = s.retire(r, misplaced || renamed)
		}
	}
	s.agent.mu.Lock()
	defer s.agent.mu.Unlock()
	for i, a := range all {
		r, before := next[i], a.had
		if i == 0 && !s.c.isOwn(s.c.shared.records[0]) {
			before = s.c.shared.records[0]
		}
		if before != nil && !slices.Contains(s.c.current(), r) {
			r.shared.shown, r.shared.guestOf, r.shared.waitsForAddress = before.shared.shown, before.shared.guestOf, before.shared.waitsForAddress
		}
		r.shared.network, r.config, r.refused, r.shared.request = a.network, a.config, a.refused, a.request
		r.wanted, r.misplaced, r.dropped = s.c.ownerFor(a.wanted), false, false
	}
	for _, r := range s.c.shared.records {
		if !slices.Contains(next[:len(all)], r) && r.owner != (ipam.Owner{}) {
			next = append(next, cmp.Or(retired[r], r))
		}
	}
	s.c.shared.records, s.c.shared.more = next, len(all)-1
}

// retire stops watching r's process and returns a reduced copy of r for cleanup. The agent keeps this copy, called a
// former record, until it has removed the lease and the endpoint.
//
// Cleanup normally waits until no process uses the endpoint's namespace. Set misplaced to remove the endpoint even
// though a task is running there.
func (s *assigner) retire(r *record, misplaced bool) *record {
	r.closeProc()
	return &record{
		owner: r.owner, endpoint: r.endpoint, published: r.published, misplaced: misplaced,
		shared: recordShared{network: s.agent.networkOfRecord(r), shown: r.shared.shown},
	}
}

// swapOwner puts the retired record of endpoint e back into use, and retires rec in its place. It returns false unless
// e belongs to a retired record with the same container and network as rec.
//
// After a restart, the agent may find that a container has several endpoints in one network. It keeps one record and
// retires the others before it knows which endpoint the running task uses. swapOwner corrects a wrong choice.
func (s *assigner) swapOwner(rec *record, e netsetup.Endpoint) bool {
	i := slices.IndexFunc(s.c.former(), func(r *record) bool { return r.owner == e.Owner && r.endpoint != nil && rec.replaceable(r) })
	if i < 0 {
		return false
	}
	old, next := rec, s.c.former()[i]
	retired := s.retire(old, false)
	s.agent.mu.Lock()
	defer s.agent.mu.Unlock()
	next.shared.network, next.config, next.refused, next.shared.request, next.wanted, next.role = old.shared.network, old.config, old.refused, old.shared.request, old.wanted, old.role
	next.shared.shown, next.shared.guestOf, next.shared.waitsForAddress, next.misplaced, retired.shared.shown = old.shared.shown, old.shared.guestOf, old.shared.waitsForAddress, false, Endpoint{}
	s.c.former()[i], s.c.shared.records[slices.Index(s.c.shared.records, old)] = retired, next
	s.c.order[slices.Index(s.c.order, old)] = next
	return true
}

// applyRequest configures an attachment's record from the request r.
func (s *assigner) applyRequest(rec *record, r Request) {
	rec.role, r.Publish = s.agent.attachmentRole(r)
	config, err := r.wish()
	s.agent.mu.Lock()
	rec.shared.request, rec.shared.network = &r, r.network()
	s.agent.mu.Unlock()
	rec.config, s.c.requested = config, requestList{r}
	rec.refused, _ = asRejection(err)
	if names := s.agent.cfg.Networks.Names(); config != nil && !slices.Contains(names, config.Network) {
		rec.refused = labels.NoNetwork(config.Network, names)
	}
}
