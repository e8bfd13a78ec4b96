package scenario

import "slices"

// The forwarded port's target may have a namesake (networks.md, "A port keeps its target"). The port is then added
// under an alias of its container, and afterwards an external service with that name appears. No client of the port may
// reach the external service. Once the port has been removed, it is added under the container's own name.

// addNamesake makes an external service in the port's network the namesake of the forwarded port's container, if there is
// such a service. It returns the event that recreates the container, during which only the namesake has the name.
func (w *World) addNamesake() (e Event, ok bool) {
	f := w.Forward
	namesake := slices.IndexFunc(w.Containers, func(c Container) bool {
		return c.Client == External && c.Networks[0] == f.Network && w.Nodes[c.Node].Member
	})
	if !f.Open || w.IsExternal(f.Container) || namesake < 0 {
		return e, false
	}
	w.Containers[f.Container].Alias = w.Containers[namesake].Name
	w.Forward.ByAlias = true
	if w.Backup != nil && w.Backup.Forward == f {
		w.Backup.Forward = w.Forward
	}
	return Event{Kind: Recreate, Container: f.Container, Node: w.Containers[f.Container].Node}, true
}

// Namesake returns the index of the external service that has the alias of the forwarded port's container, or -1.
func (w *World) Namesake() int {
	alias := w.Containers[w.Forward.Container].Alias
	return slices.IndexFunc(w.Containers, func(c Container) bool { return c.Name == alias })
}

// ForwardedName returns the name to which a port is forwarded.
func (w *World) ForwardedName(f Forward) string {
	if f.ByAlias {
		return w.Containers[f.Container].Alias
	}
	return w.Containers[f.Container].Name
}

// namesakeFindings returns the findings that `stellar check` may report about the shared name in DNS.
func (w *World) namesakeFindings() []Finding {
	if w.Namesake() < 0 {
		return nil
	}
	return []Finding{{Code: "name-shared"}}
}
