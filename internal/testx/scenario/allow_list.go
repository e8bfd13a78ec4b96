package scenario

import (
	"math/rand/v2"
	"slices"
)

// AllowList is the --allow-from of the forwarded port (networks.md, "Admit only some clients").
type AllowList string

const (
	NoList       AllowList = ""
	OnlyStranger AllowList = "stranger" // the address of FromInternet
	OnlyPrivate  AllowList = "private"
	Nobody       AllowList = "none"
)

// allowListStream selects a separate random stream for the allow-list and its events, so that they do not affect the
// rest of a scenario.
const allowListStream = 27

// addAllowList randomly gives the forwarded port an allow-list, and reports whether it has done so.
func (w *World) addAllowList(r *rand.Rand) bool {
	f := w.Forward
	if f.Kind == "" || f.Kind == PortLoopback || r.IntN(100) >= 50 {
		return false
	}
	f.Clients = []AllowList{OnlyStranger, OnlyStranger, OnlyPrivate, Nobody}[r.IntN(4)]
	w.setForward(f)
	return true
}

// allowListEvent randomly returns an event that repeats `stellar port add` with another allow-list.
func (w *World) allowListEvent(r *rand.Rand) (e Event, ok bool) {
	others := slices.DeleteFunc([]AllowList{NoList, OnlyStranger, OnlyPrivate, Nobody}, func(l AllowList) bool { return l == w.Forward.Clients })
	e = Event{Kind: SetAllowList, Clients: others[r.IntN(len(others))]}
	works := w.Forward.Open && w.Fault.Kind == "" && w.mayForward(w.Forward)
	return e, r.IntN(100) < 25 && works
}

// listAdmits reports whether an allow-list admits a client's IPv4 address.
func (w *World) listAdmits(l AllowList, client Origin) bool {
	switch l {
	case OnlyStranger:
		return client.Of.Kind == FromInternet
	case OnlyPrivate:
		return w.isPrivate(client, false)
	}
	return l == NoList
}

// widerThan reports whether l admits a client that other does not.
func (l AllowList) widerThan(other AllowList) bool {
	return l != other && l != Nobody && other != NoList
}

// restored returns the port after a restore from a backup. The port is removed if its list lost clients after the
// backup (docs/internals/cluster.md, "What a recovery brings back").
func (f Forward) restored(backup Forward) Forward {
	f.Open = f.Open && backup.Open && !backup.Clients.widerThan(f.Clients)
	if f.Open {
		f.Clients, f.ByAlias = backup.Clients, backup.ByAlias
	}
	f.Void = f.Open && backup.Void
	return f
}
