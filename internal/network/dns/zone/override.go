package zone

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"
)

// An override is a record under the user's own domain, such as photos.example.com or *.home.example.com. Clients get
// its addresses in place of the public ones. The domain's other records, such as those for mail and for ACME's DNS
// challenge, still come from the upstream resolvers.
//
// An override never fails with an error code, because a client would then try its next name server and get the public
// address. If the target has no address for the client, the answer is empty. override_reach.go selects the clients.

// LastLabel returns the last label of a name, which may end with a dot.
func LastLabel(name string) string {
	name = strings.TrimSuffix(name, ".")
	return name[strings.LastIndexByte(name, '.')+1:]
}

// MayBePublic reports whether a typed name has the form of a name outside the cluster: it has several labels, and ends
// neither with Domain nor with the nodes' label. Its last label may still name a network.
func MayBePublic(typed string) bool {
	name := canonicalName(typed)
	return dns.CountLabel(name) > 1 && !InZone(name) && LastLabel(name) != machines
}

// isPublic reports whether a name lies outside the cluster. The caller has locked z.
func (z *Zone) isPublic(name string) bool { return MayBePublic(name) && !z.hasNetwork(LastLabel(name)) }

// hasNetwork reports whether the cluster has a network with this name. The caller has locked z.
func (z *Zone) hasNetwork(name string) bool {
	return slices.ContainsFunc(z.networks, func(n Network) bool { return n.Name == name })
}

// matchOverride returns the records of the override that covers a name, or nil. The name is in lower case and ends with
// a dot. An exact name precedes the wildcards, and a longer wildcard precedes a shorter one. recordsAt returns the
// records with a fully qualified name.
//
// A record that points to the queried name itself leaves that name to the upstream resolvers. Such a record exempts one
// name from a wildcard.
func matchOverride(name string, recordsAt func(full string) []Record) []Record {
	isPlain := func(r Record) bool { return !r.Override }
	overridesAt := func(name string) []Record { return slices.DeleteFunc(slices.Clone(recordsAt(name+Domain)), isPlain) }
	records := overridesAt(name)
	for domain := parent(name); len(records) == 0 && domain != ""; domain = parent(domain) {
		records = overridesAt(wildcardPrefix + domain)
	}
	if len(records) == 0 || records[0].Target == name {
		return nil
	}
	return records
}

// overrideOf is matchOverride for the zone's records. The caller has locked z.
func (z *Zone) overrideOf(name string) []Record {
	return matchOverride(name, func(full string) []Record { return z.records[full] })
}

// HasOverrideRecord reports whether an override's record has exactly this public name, which ends with a dot. The
// record need not apply to any client.
func (z *Zone) HasOverrideRecord(name string) bool {
	z.mu.RLock()
	defer z.mu.RUnlock()
	name = strings.ToLower(name)
	return slices.ContainsFunc(z.records[name+Domain], func(r Record) bool { return r.Override }) && z.isPublic(name)
}

// override answers a query for a name outside Domain if an override covers the name and the query's type. name is
// q.Name in lower case. For a record with a target, Resolve completes the answer. The caller has locked z.
func (z *Zone) override(q dns.Question, name string, v view) Answer {
	// HTTPS and SVCB records carry address hints and other host names, which would lead a client the public way.
	isServiceBinding := q.Qtype == dns.TypeHTTPS || q.Qtype == dns.TypeSVCB
	isAddress := q.Qtype == dns.TypeA || q.Qtype == dns.TypeAAAA || q.Qtype == dns.TypeANY
	if len(z.records) == 0 {
		return Answer{}
	}
	for isServiceBinding && strings.HasPrefix(name, "_") { // The name has a port prefix, such as _8443._https.
		name = parent(name)
	}
	records := z.overrideOf(name)
	if records == nil || !z.isPublic(name) || !z.appliesTo(records, v) {
		return Answer{}
	}
	if !isServiceBinding && !isAddress {
		return Answer{OverridesOtherTypes: true}
	}
	out := Answer{Ours: true, Override: true}
	switch target := records[0].Target; {
	case isServiceBinding:
	case records[0].isPinned():
		z.addPinned(&out, q.Name, q.Qtype, z.findPinned(&records[0], &v), v.client)
	case target != "":
		out.RRs, out.Follow = []dns.RR{&dns.CNAME{Hdr: header(q.Name, dns.TypeCNAME), Target: target}}, target
	default:
		var addrs []netip.Addr
		for _, r := range records {
			addrs = append(addrs, r.Addr)
		}
		out.RRs = addressRecords(q.Name, q.Qtype, z.rotated(addrs))
	}
	return out
}

// flatten reduces an override's answer to the target's addresses, under the queried name. A CNAME record would claim
// the name's other record types too. Only an answer that leads to a public name keeps its CNAME records, so that the
// server can ask the upstream resolvers for that name.
func (z *Zone) flatten(q dns.Question, a Answer) Answer {
	z.mu.RLock()
	defer z.mu.RUnlock()
	if a.Follow != "" && z.isPublic(a.Follow) {
		return a
	}
	out := Answer{Ours: true, Override: true}
	for _, rr := range a.RRs {
		if h := rr.Header(); h.Rrtype != dns.TypeCNAME {
			h.Name = q.Name
			out.RRs = append(out.RRs, rr)
		}
	}
	return out
}

// The values of Entry.State for a record that gives no address.
const (
	StateNoTarget    = "target is not running"
	StateNetworkName = "last label names a network"
)

// overrideEntry returns the entry for an override's public name. The caller has locked z.
func (z *Zone) overrideEntry(r Record) Entry {
	e := z.recordEntry(r, r.PublicName())
	e.Override = true
	switch {
	case !z.isPublic(e.Name):
		e.State = StateNetworkName
	case r.Target != "" && !z.isPublic(r.Target) && !z.hasTarget(r.Target):
		e.State = StateNoTarget
	}
	return e
}

// hasTarget reports whether a record's target inside the cluster exists for some client. The caller has locked z.
func (z *Zone) hasTarget(target string) bool {
	short := strings.TrimSuffix(strings.TrimSuffix(target, "."+Domain), ".")
	short = strings.TrimPrefix(short, nearestLabel+".")
	return z.isTaken(short) || slices.ContainsFunc(z.networks, func(n Network) bool { return z.hasData(HostName(short, n.Name)) })
}
