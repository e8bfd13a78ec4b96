package zone

import (
	"net/netip"
	"strings"

	"github.com/miekg/dns"
)

// Entry is one name and one of the things that it stands for.
type Entry struct {
	Name  string `json:"name"`
	Type  string `json:"type"`  // A, AAAA or CNAME
	Value string `json:"value"` // an address, or a name
	Node  string `json:"node,omitempty"`
	// Source is what gives the name: host, service, machine or record.
	Source    string `json:"source"`
	Container string `json:"container,omitempty"` // NAMESPACE/CONTAINER
	// State is "answered", or why it is not: "not ready" or "machine does not answer".
	State string `json:"state"`
	// Shared: others have the same name, and all are answered.
	Shared bool `json:"shared,omitempty"`
}

// Entries lists the zone, by name.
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
		for _, a := range n.hosts {
			if z.hosts.get(a).hiddenID(full) {
				continue
			}
			e := z.entry(shown, z.hosts.get(a), "host")
			e.Shared = len(n.hosts) > 1
			out = append(out, z.withAAAA(e, z.hosts.get(a))...)
		}
		for _, a := range n.ready {
			h := z.hosts.get(a)
			e := z.entry(shown, h, "service")
			if h.Unready && e.State == answered {
				e.State = "not ready"
			}
			out = append(out, z.withAAAA(e, h)...)
		}
		for _, r := range z.records[full] {
			out = append(out, r.entry(shown))
		}
	}
	return out
}

const answered = "answered"

// entry describes a container's name. The caller has locked z.
func (z *Zone) entry(full string, h Host, source string) Entry {
	e := Entry{Name: full, Type: "A", Value: h.Addr.String(), Node: z.machines[h.Node].Name, Source: source, Container: h.Owner, State: answered}
	if z.silent[h.Node] {
		e.State = "machine does not answer"
	}
	return e
}

func (r Record) entry(full string) Entry {
	return Entry{Name: full, Type: r.Type(), Value: r.Value(), Source: "record", State: answered}
}

// Type is A, AAAA or CNAME.
func (r Record) Type() string {
	switch {
	case r.Target != "":
		return dns.TypeToString[dns.TypeCNAME]
	case r.Addr.Is6():
		return dns.TypeToString[dns.TypeAAAA]
	}
	return dns.TypeToString[dns.TypeA]
}

// Value is the address or, without its last dot, the other name.
func (r Record) Value() string {
	if r.Target != "" {
		return strings.TrimSuffix(r.Target, ".")
	}
	return r.Addr.String()
}
