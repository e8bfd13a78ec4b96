package zone

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"stellar.io/stellar/ipam"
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
	// "draining", StateHidden, StateAmbiguous, StateNoTarget or StateNetworkName.
	State string `json:"state"`
	// Problem and Fix are those of Meaning, if the name has no address because of a namesake.
	Problem string `json:"problem,omitempty"`
	Fix     string `json:"fix,omitempty"`
	// Namespace is the only containerd namespace whose containers get the entry. It is empty for the default one.
	Namespace string `json:"namespace,omitempty"`
	// Shared is true if this host name resolves to several containers.
	Shared bool `json:"shared,omitempty"`
	// PinnedTo describes the owner to which a record is pinned.
	PinnedTo string `json:"pinnedTo,omitempty"`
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
				out = append(out, z.recordEntry(r, shown))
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

// The values of Entry.State for a container whose name does not lead to it.
const (
	StateHidden    = "hidden by local container" // This node's clients have a nearer owner of the name.
	StateAmbiguous = "ambiguous name"            // An unrelated owner has the name at the same distance.
)

// appendHostEntries appends the entries of all containers with the given fully qualified name. The state of each one is
// for a client on this node in the container's own namespace and project. The caller has locked z.
func (z *Zone) appendHostEntries(out []Entry, full string, n name) []Entry {
	meanings := map[client]Meaning{}
	answers := map[client][]netip.Addr{}
	for i, a := range slices.Concat(n.hosts, n.ready) {
		h := z.hosts.get(a)
		isOwnName := i < len(n.hosts)
		if isOwnName && h.hiddenID(full) {
			continue
		}
		c := client{node: z.self(), namespace: h.Namespace(), project: h.Project}
		m, known := meanings[c]
		if !known {
			m = z.meaningOf(full, &view{sender: c}, new(claimBuffer))
			if m.Reason != 0 && z.recordInPlaceOf(full, m) == "" {
				m = z.explain(m, "")
			}
			meanings[c] = m
			answers[c], _ = z.bestAddrs(full, m.Addrs())
		}
		e := Entry{
			Name: strings.TrimSuffix(full, "."), Type: "A", Value: a.String(), Node: z.machines[h.Node].Name,
			Source: "service", Container: h.Owner, State: answered, Problem: m.Problem, Fix: m.Fix,
		}
		if !slices.Contains(answers[c], a) {
			e.State = z.omittedState(full, n, h, m)
		}
		if isOwnName {
			e.Source, e.Shared = "host", len(n.hosts) > 1 && len(answers[c]) > 1 && e.State == answered
		}
		if c.namespace != ipam.DefaultNamespace {
			e.Namespace = c.namespace
		}
		out = append(out, z.withAAAA(e, h)...)
	}
	return out
}

// omittedState returns the Entry.State text that explains why DNS answers omit a container. m is the name's meaning.
func (z *Zone) omittedState(full string, n name, h Host, m Meaning) string {
	isContainer := func(c Claim) bool { return c.Addr == h.Addr }
	isMeant := slices.ContainsFunc(m.Claims, isContainer)
	switch rank, _ := z.rankAs(full, n, h); {
	case isMeant && m.Reason == ReasonAmbiguous:
		return StateAmbiguous
	case !isMeant && m.scope < inCluster:
		return StateHidden
	case rank == RankDead, rank == RankUnreachable:
		return "machine does not answer"
	case rank == RankDraining:
		return "draining"
	default:
		return "not ready"
	}
}

// recordEntry returns the entry of a record under one of its names. The caller has locked z.
func (z *Zone) recordEntry(r Record, name string) Entry {
	e := Entry{Name: name, Type: r.Type(), Value: r.Value(), Source: "record", State: answered}
	if !r.isPinned() {
		return e
	}
	e.PinnedTo = r.Pin.String()
	if !z.pinnedRuns(&r) {
		e.State, e.Problem = StateNoTarget, "the record "+r.PublicName()+" has no address, because it is pinned to "+e.PinnedTo
		e.Fix = "`stellar check` prints the command that pins the record anew"
	}
	return e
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
