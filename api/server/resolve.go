package server

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/input"
)

// Fit says how well what a person typed names a container. The best fit counts.
type Fit int

// From worst to best.
const (
	NoFit        Fit = iota
	FitBeginning     // of a long id
	FitDNS           // what others reach it by: db, db.default or db.default.stellar.internal
	FitName          // the name that nerdctl gave it
	FitID            // its id in full
)

// FitOf judges a container by its id, its name and its complete name in DNS. Only an id of 64 digits can be
// shortened: where people chose the names, web is not web2.
func FitOf(typed, id, name, dnsName string) Fit {
	switch {
	case typed == "":
	case typed == id:
		return FitID
	case typed == name:
		return FitName
	case fitsDNS(strings.ToLower(typed), dnsName):
		return FitDNS
	case longID(id) && strings.HasPrefix(id, typed):
		return FitBeginning
	}
	return NoFit
}

// fitsDNS reports whether typed is a complete name, or the beginning of it that lacks the
// domain, which has one dot, or the network too, which has none.
func fitsDNS(typed, full string) bool {
	rest, ok := strings.CutPrefix(full, strings.TrimSuffix(typed, "."))
	return ok && full != "" && (rest == "" || rest[0] == '.' && strings.Count(rest, ".") <= 3 && strings.Count(rest, ".") >= 2)
}

// resolveEndpoint finds the one endpoint that the caller means; of one container's, the
// first. Several containers that fit equally well are a conflict that names them.
func resolveEndpoint(all []api.Endpoint, ref api.EndpointRef) (api.Endpoint, error) {
	if ref.Container == "" {
		return api.Endpoint{}, api.Errorf(api.CodeInvalid, "no container given")
	}
	var found []api.Endpoint
	var known []string
	best := NoFit
	for _, e := range all {
		if ref.Namespace != "" && e.Namespace != ref.Namespace || ref.Ifname != "" && e.Ifname != ref.Ifname || ref.Network != "" && e.Network != ref.Network {
			continue
		}
		known = append(known, cmp.Or(e.Name, e.Container))
		fit := FitOf(ref.Container, e.Container, e.Name, e.DNSName)
		if fit > best {
			best, found = fit, nil
		}
		if fit == best && fit != NoFit && !slices.ContainsFunc(found, sameContainer(e)) {
			found = append(found, e)
		}
	}
	switch {
	case len(found) == 0 && ref.Network != "":
		return api.Endpoint{}, api.Errorf(api.CodeNotFound, "no endpoint %s in network %s on this node", quoted(ref.String()), quoted(ref.Network)).
			WithHint(input.Suggest(ref.Container, known, hintEndpoint))
	case len(found) == 0:
		return api.Endpoint{}, api.Errorf(api.CodeNotFound, "no endpoint %s on this node", quoted(ref.String())).
			WithHint(input.Suggest(ref.Container, known, hintEndpoint))
	case len(found) == 1:
		return found[0], nil
	}
	return api.Endpoint{}, api.Errorf(api.CodeConflict, "%s is ambiguous, it matches %d endpoints: %s", quoted(ref.String()), len(found), names(found)).
		WithHint("use the full NAMESPACE/CONTAINER")
}

// sameContainer returns a condition that holds for the endpoints of e's container.
func sameContainer(e api.Endpoint) func(api.Endpoint) bool {
	return func(o api.Endpoint) bool { return o.Namespace == e.Namespace && o.Container == e.Container }
}

// longID reports whether an id was made by a machine, as nerdctl's are.
func longID(id string) bool {
	return len(id) == 64 && strings.Trim(id, "0123456789abcdef") == ""
}

// resolveNode finds a node by its name, its id or the beginning of its id. Of
// several with one name it is the one that was not removed.
func resolveNode(all []api.Node, name string) (api.Node, error) {
	return resolve(all, name, func(n api.Node) (string, string, bool) { return n.Name, n.ID, n.Status != api.NodeRemoved })
}

// resolvePeer finds a server of Raft in the same way.
func resolvePeer(all []api.RaftPeer, name string) (api.RaftPeer, error) {
	return resolve(all, name, func(p api.RaftPeer) (string, string, bool) { return p.Node, p.ID, true })
}

// minIDPrefix is how much of an id stands for it: what `stellar node ls` and the
// logs show. Less could be meant as a name, of a node that is no more, say.
const minIDPrefix = 8

// resolve takes an exact id before a living name before any name before the
// beginning of an id.
func resolve[T any](all []T, want string, of func(T) (name, id string, living bool)) (T, error) {
	var zero T
	if want == "" {
		return zero, api.Errorf(api.CodeInvalid, "no node given")
	}
	var named, gone, begins []T
	var known []string
	for _, n := range all {
		switch name, id, living := of(n); {
		case id == want:
			return n, nil
		case name == want && living:
			named = append(named, n)
		case name == want:
			gone = append(gone, n)
		case len(want) >= minIDPrefix && strings.HasPrefix(id, want):
			begins = append(begins, n)
		case living:
			known = append(known, name)
		}
	}
	found := begins
	if len(gone) > 0 {
		found = gone
	}
	if len(named) > 0 {
		found = named
	}
	switch len(found) {
	case 0:
		return zero, api.Errorf(api.CodeNotFound, "no node %s", quoted(want)).WithHint(input.Suggest(want, known, "`stellar node ls` shows the nodes"))
	case 1:
		return found[0], nil
	}
	return zero, api.Errorf(api.CodeConflict, "%s is ambiguous, it matches %d nodes", quoted(want), len(found)).
		WithHint("use the node's name or full ID")
}

// names lists a few endpoints for people.
func names(es []api.Endpoint) string {
	const most = 5
	var out []string
	for i, e := range es {
		if i == most {
			out = append(out, "…")
			break
		}
		out = append(out, e.Title())
	}
	return strings.Join(out, ", ")
}

// quoted keeps what the caller typed from being long or from moving the cursor.
func quoted(s string) string {
	const most = 80
	if len(s) > most {
		s = s[:most] + "…"
	}
	return fmt.Sprintf("%q", s)
}
