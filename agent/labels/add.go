package labels

import (
	"cmp"
	"slices"
	"strings"

	"stellar.io/stellar/internal/base/publish"
)

// Add merges what somebody has asked for by other means into what the labels ask for.
func (w *Wish) Add(asked *Wish) *RejectError {
	if w.IP.IsValid() && asked.IP.IsValid() && w.IP != asked.IP {
		return Reject("address", "conflicting addresses: %s from the label, %s from %s", w.IP, asked.IP, asked.Source)
	}
	if w.MAC != nil && asked.MAC != nil && w.MAC.String() != asked.MAC.String() {
		return Reject("mac", "conflicting MAC addresses: %s from the label, %s from %s", w.MAC, asked.MAC, asked.Source)
	}
	if refused := w.publish(asked.Publish); refused != nil {
		return refused
	}
	if asked.IP.IsValid() {
		w.IP = asked.IP
	}
	if asked.MAC != nil {
		w.MAC = asked.MAC
	}
	w.Ifname = cmp.Or(asked.Ifname, w.Ifname)
	w.Hostname = cmp.Or(w.Hostname, asked.Hostname)
	w.addName(asked.Hostname)
	if len(asked.Aliases) > 0 {
		if refused := w.Set(Aliases, strings.Join(slices.Concat(w.Aliases, asked.Aliases), ",")); refused != nil {
			return refused
		}
	}
	w.MTU = cmp.Or(w.MTU, asked.MTU)
	return nil
}

// Unpublish removes the ports that the given ports replace: a port at the same host port, and a port that leads to the
// same port of the container if either host port is picked by the agent.
func (w *Wish) Unpublish(replacements []publish.Port) {
	w.Publish = slices.DeleteFunc(slices.Clone(w.Publish), func(old publish.Port) bool {
		return slices.ContainsFunc(replacements, func(p publish.Port) bool {
			hasSameTarget := old.Protocol == p.Protocol && old.Container == p.Container
			return old.Overlaps(p) || hasSameTarget && (old.Dynamic() || p.Dynamic())
		})
	})
}
