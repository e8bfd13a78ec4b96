package agent

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
)

// The interface name is part of a lease's owner. So an interface keeps its name, and with it its
// address, when networks before it in the list come and go. Nothing is stored for that: the lease
// says which network an interface name belongs to.

const (
	// defaultIfname is the first interface of a container without another network,
	// secondaryIfname that of a container with one. Further ones count up from there.
	defaultIfname   = defaultPrefix + "0"
	secondaryIfname = secondaryPrefix + "0"

	defaultPrefix   = "eth"
	secondaryPrefix = "stellar"
)

// assignment pairs a membership with its interface.
type assignment struct {
	membership
	had    *record // of this container in the network until now; nil: none
	ifname string
	wanted string // the interface name from the next task on
}

// assign makes the current records those of the memberships, in their order. The others become
// former records. refused is why the container as a whole is rejected.
func (j *job) assign(c *events.Container, list []membership, refused *labels.RejectError) {
	unwanted := len(list) == 0 && refused == nil
	if refused != nil {
		list = j.keptMemberships(refused)
	}
	if len(list) == 0 {
		list = []membership{{refused: refused, asked: j.requested.base()}}
	}
	all := make([]assignment, len(list))
	for i, m := range list {
		all[i] = assignment{membership: m, had: j.recordIn(m.network)}
	}
	if len(all) == 1 && all[0].had == nil && j.isOwn(j.records[0]) {
		all[0].had = slices.MinFunc(j.current(), func(x, y *record) int { return cmp.Compare(x.owner.Interface, y.owner.Interface) })
	}
	j.nameInterfaces(c, all)
	j.replaceRecords(c, all)
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, r := range j.former() {
		if refused == nil || !j.isOwn(r) {
			listed := slices.ContainsFunc(list, func(m membership) bool { return m.network == r.network })
			r.dropped = j.isOwn(r) && (unwanted || r.network != "" && !listed)
		}
		if !r.dropped {
			r.shown = Endpoint{}
		}
	}
}

// keptMemberships returns the networks that a rejected container has a lease in. It keeps them.
func (j *job) keptMemberships(refused *labels.RejectError) (list []membership) {
	for _, r := range j.records {
		lease, leased := j.cfg.Leases.Lookup(r.owner)
		if leased && j.isOwn(r) && !r.dropped && !slices.ContainsFunc(list, func(m membership) bool { return m.network == lease.Network }) {
			list = append(list, membership{network: lease.Network, refused: refused, asked: j.requested.about(lease.Network, lease.Network)})
		}
	}
	return list
}

// isOwn reports whether a record is of the container that has the id now.
func (j *job) isOwn(r *record) bool { return r.owner.Created == j.created.UnixNano() }

// networkOfRecord returns the network that a record is in, or is for; "" if that is not known.
func (a *Agent) networkOfRecord(r *record) string {
	lease, _ := a.cfg.Leases.Lookup(r.owner) // the zero lease has no network
	return cmp.Or(lease.Network, r.network)
}

// recordIn returns the container's record in a network, nil if it has none. A current record
// comes first, then one with an endpoint.
func (j *job) recordIn(network string) (found *record) {
	for i, r := range j.records {
		switch {
		case network == "" || r.wrong || !j.isOwn(r) || j.networkOfRecord(r) != network:
		case i <= j.more:
			return r
		case found == nil || found.endpoint == nil && r.endpoint != nil:
			found = r
		}
	}
	return found
}

// nameInterfaces fills in the interface names, which all differ.
func (j *job) nameInterfaces(c *events.Container, all []assignment) {
	prefix := defaultPrefix
	if j.secondary || j.byCNI() { // eth1 may be the CNI client's next network
		prefix = secondaryPrefix
	}
	isWanted := func(name string) bool {
		return slices.ContainsFunc(all, func(a assignment) bool { return a.wanted == name })
	}
	inUse := func(name string) bool {
		return slices.ContainsFunc(all, func(a assignment) bool { return a.ifname == name })
	}
	free := func(a *assignment, position int) string {
		for n := -1; ; n++ {
			name := prefix + strconv.Itoa(n)
			if n < 0 {
				name = prefix + strconv.Itoa(position)
			}
			// A rejected network must not take over the interface of one that is being removed.
			if !isWanted(name) && (!inUse(name) || name == a.ifname) && !j.foreignIfnames[name] && (a.refused == nil || len(all) == 1 || !j.holds(name)) {
				return name
			}
		}
	}
	for i := range all {
		a := &all[i]
		if j.keepsIfname(c, a) && !inUse(a.had.owner.Interface) {
			a.ifname = a.had.owner.Interface
		}
		if a.wish != nil && !isWanted(a.wish.Ifname) {
			a.wanted = a.wish.Ifname
		}
	}
	for i := range all {
		if a := &all[i]; a.wanted == "" && a.had != nil {
			if name := a.had.owner.Interface; numbered(name, prefix) && !isWanted(name) && !j.foreignIfnames[name] {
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

// numbered reports whether name is prefix and a number.
func numbered(name, prefix string) bool {
	digits, ok := strings.CutPrefix(name, prefix)
	_, err := strconv.ParseUint(digits, 10, 16)
	return ok && err == nil
}

// holds reports whether the container has a lease under an interface name.
func (j *job) holds(ifname string) bool {
	_, leased := j.cfg.Leases.Lookup(j.ownerFor(ifname))
	return leased
}

func (j *job) ownerFor(ifname string) ipam.Owner {
	return ipam.Owner{Kind: ipam.OwnerContainer, Namespace: j.Namespace, ID: j.ID, Created: j.created.UnixNano(), Interface: ifname}
}

// keepsIfname reports whether an interface keeps its name whatever is asked for: while the
// container asks for nothing, and as long as a task may be using the endpoint.
func (j *job) keepsIfname(c *events.Container, a *assignment) bool {
	if a.had == nil {
		return false
	}
	name := a.had.owner.Interface
	misplaced := j.ownNetwork && name == defaultIfname || j.foreignIfnames[name] || a.wantsOtherIfname()
	return a.wish == nil || a.had.endpoint != nil && !misplaced && (j.path || !a.had.taskOver(c))
}

// wantsOtherIfname reports whether a waiting client has asked for another interface name
// than the owner has. It gets that one now, not with the next task.
func (a *assignment) wantsOtherIfname() bool {
	return a.had != nil && a.refused == nil && a.asked != nil && !a.asked.Down && a.asked.Ifname != "" && a.asked.Ifname != a.had.owner.Interface
}

// taskOver reports whether the task that the endpoint was made for has ended for certain.
func (r *record) taskOver(c *events.Container) bool {
	if r.proc == nil {
		return stateOf(c.Task) == taskNone
	}
	pid := livePID(c.Task)
	return r.proc.Exited() || pid != 0 && pid != r.proc.PID()
}

// replaceRecords makes the assigned owners' records the current ones.
func (j *job) replaceRecords(c *events.Container, all []assignment) {
	var next []*record
	for _, a := range all {
		r := &record{owner: j.ownerFor(a.ifname)}
		if i := slices.IndexFunc(j.records, func(have *record) bool { return have.owner == r.owner }); i >= 0 {
			r = j.records[i]
		}
		next = append(next, r)
	}
	retired := map[*record]*record{}
	for _, r := range j.current() {
		if !slices.Contains(next, r) {
			// The process that has the endpoint can be another container's than the
			// owner's only if an event was taken for the owner's.
			wrong := r.alive() && r.proc.PID() == livePID(c.Task) && !j.isOwn(r)
			renamed := slices.ContainsFunc(all, func(a assignment) bool { return a.had == r && a.wantsOtherIfname() })
			retired[r] = j.retire(r, wrong || renamed)
		}
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	for i, a := range all {
		r, before := next[i], a.had
		if i == 0 && !j.isOwn(j.records[0]) {
			before = j.records[0]
		}
		if before != nil && !slices.Contains(j.current(), r) {
			r.shown, r.guestOf, r.heals = before.shown, before.guestOf, before.heals
		}
		r.network, r.wish, r.refused, r.asked = a.network, a.wish, a.refused, a.asked
		r.wanted, r.wrong, r.dropped = j.ownerFor(a.wanted), false, false
	}
	for _, r := range j.records {
		if !slices.Contains(next[:len(all)], r) && r.owner != (ipam.Owner{}) {
			next = append(next, cmp.Or(retired[r], r))
		}
	}
	j.records, j.more, j.record = next, len(all)-1, next[0]
}

// retire returns what a current record leaves as a former one, until its lease and its endpoint
// are gone; wrong: that endpoint has to leave the present task's namespace.
func (j *job) retire(r *record, wrong bool) *record {
	r.closeProc()
	return &record{owner: r.owner, network: j.networkOfRecord(r), endpoint: r.endpoint, published: r.published, shown: r.shown, wrong: wrong}
}

// swapOwner exchanges the job's record with the former one of e: of several endpoints that an
// earlier agent left for one container in one network, the one in the present task's namespace
// counts. It returns false where e has no such record.
func (j *job) swapOwner(e netsetup.Endpoint) bool {
	i := slices.IndexFunc(j.former(), func(r *record) bool { return r.owner == e.Owner && r.endpoint != nil && j.replaceable(r) })
	if i < 0 {
		return false
	}
	old, next := j.record, j.former()[i]
	retired := j.retire(old, false)
	j.mu.Lock()
	defer j.mu.Unlock()
	next.network, next.wish, next.refused, next.asked, next.wanted, next.role = old.network, old.wish, old.refused, old.asked, old.wanted, old.role
	next.shown, next.guestOf, next.heals, next.wrong, retired.shown = old.shown, old.guestOf, old.heals, false, Endpoint{}
	j.former()[i], j.records[slices.Index(j.records, old)], j.record = retired, next, next
	j.order[slices.Index(j.order, old)] = next
	return true
}

// replaceable reports whether a former record is the job's interface under another name.
func (j *job) replaceable(r *record) bool {
	return r.owner.Created == j.owner.Created && !r.dropped && (r.network == j.network || r.network == "")
}
