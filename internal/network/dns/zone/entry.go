package zone

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"
)

// Entry is one row in the listing of the zone: a name with one of its addresses, or with its CNAME target.
type Entry struct {
	Name  string `json:"name"`
	Type  string `json:"type"`  // A, AAAA or CNAME
	Value string `json:"value"` // an address, or a name
	Node  string `json:"node,omitempty"`
	// Source is the origin of the name: "host", "service", "machine" or "record".
	Source    string `json:"source"`
	Container string `json:"container,omitempty"` // NAMESPACE/CONTAINER
	// State is "answered", or the reason why DNS answers omit the entry: "not ready", "machine does not answer",
	// "draining", StateHidden, StateNoTarget or StateNetworkName.
	State string `json:"state"`
	// Shared is true if this host name resolves to several containers.
	Shared bool `json:"shared,omitempty"`
	// Override is true if Name is a public name, for which clients get this record.
	Override bool `json:"override,omitempty"`
}

// Entries returns all entries of the zone, sorted by name.
func (z *Zone) Entries() []Entry {
	z.mu.RLock()
	defer z.mu.RUnlock()
	out := []Entry{}
	for _, full := range z.names.sorted() {
		n := z.names.get(full)
		shown := strings.TrimSuffix(full, ".")
		if len(n.machines) > 0 {
			for _, a := range z.machineAddrs(full, netip.Addr{}) {
				out = append(out, Entry{Name: shown, Type: Record{Addr: a}.Type(), Value: a.String(), Source: "machine", State: answered})
			}
		}
		out = z.appendHostEntries(out, full, n)
		for _, r := range z.records[full] {
			if !IsWildcard(full) {
				out = append(out, r.entry(shown))
			}
			if r.Override {
				out = append(out, z.overrideEntry(r))
			}
		}
	}
	slices.SortStableFunc(out, func(a, b Entry) int { return strings.Compare(a.Name, b.Name) })
	return out
}

const answered = "answered"

// IsAnswered reports whether DNS answers include the entry.
func (e Entry) IsAnswered() bool { return e.State == answered }

// StateHidden is the Entry.State of another machine's container whose name a container of this node has reserved.
const StateHidden = "hidden by local container"

// appendHostEntries appends the entries of all containers with the given fully qualified name. The caller has locked z.
func (z *Zone) appendHostEntries(out []Entry, full string, n name) []Entry {
	// A replica competes only with the replicas in its own namespace and compose project, so find each one's best rank.
	type project struct{ namespace, name string }
	projectOf := func(h Host) project { return project{h.Namespace(), h.Project} }
	addrs, bestOfProject := slices.Concat(n.hosts, n.ready), map[project]Rank{}
	reserved := z.reservationOf(full, netip.Addr{})
	isHidden := func(a netip.Addr) bool { return reserved != nil && !reserved.admits(z.hosts.get(a)) }
	isShared := len(slices.DeleteFunc(slices.Clone(n.hosts), isHidden)) > 1
	for _, a := range addrs {
		h := z.hosts.get(a)
		best, seen := bestOfProject[projectOf(h)]
		rank, withheld := z.rankAs(full, n, h)
		isBestSoFar := !seen || rank < best
		if !withheld && !isHidden(a) && isBestSoFar {
			bestOfProject[projectOf(h)] = rank
		}
	}
	if slices.ContainsFunc(z.records[full], func(r Record) bool { return r.Addr.Is4() }) {
		for key := range bestOfProject {
			bestOfProject[key] = RankPreferred // A static A record ranks like a preferred replica.
		}
	}
	for i, a := range addrs {
		h := z.hosts.get(a)
		e := Entry{Name: strings.TrimSuffix(full, "."), Type: "A", Value: a.String(), Node: z.machines[h.Node].Name, Source: "service", Container: h.Owner, State: answered}
		if i < len(n.hosts) {
			if h.hiddenID(full) {
				continue
			}
			e.Source, e.Shared = "host", isShared
		}
		if rank, withheld := z.rankAs(full, n, h); withheld || rank > bestOfProject[projectOf(h)] {
			e.State = omittedState(rank)
		}
		if isHidden(a) {
			e.State, e.Shared = StateHidden, false
		}
		out = append(out, z.withAAAA(e, h)...)
	}
	return out
}

// omittedState returns the Entry.State text that explains why DNS answers omit a replica.
func omittedState(rank Rank) string {
	switch rank {
	case RankDead, RankUnreachable:
		return "machine does not answer"
	case RankDraining:
		return "draining"
	default:
		return "not ready"
	}
}

func (r Record) entry(full string) Entry {
	return Entry{Name: full, Type: r.Type(), Value: r.Value(), Source: "record", State: answered}
}

// Type returns "A", "AAAA" or "CNAME".
func (r Record) Type() string {
	switch {
	case r.Target != "":
		return dns.TypeToString[dns.TypeCNAME]
	case r.Addr.Is6():
		return dns.TypeToString[dns.TypeAAAA]
	}
	return dns.TypeToString[dns.TypeA]
}

// Value returns the record's address, or its CNAME target without the trailing dot.
func (r Record) Value() string {
	if r.Target != "" {
		return strings.TrimSuffix(r.Target, ".")
	}
	return r.Addr.String()
}
