package runline

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/agent/labels"
)

// others reports whether a network is nerdctl's: its own three, the one that `stellar cni
// install` gives it, or another container's.
func others(network string) bool {
	return slices.Contains([]string{"host", "none", "bridge", "stellar"}, network) || strings.Contains(network, ":")
}

// SplitNetworks divides what was given for --network.
func (r Line) SplitNetworks() (ours, theirs []string) {
	for _, value := range r.Values("network", "net") {
		for name := range strings.SplitSeq(value, ",") {
			switch {
			case name == "" || slices.Contains(ours, name) || slices.Contains(theirs, name):
			case others(name):
				theirs = append(theirs, name)
			default:
				ours = append(ours, name)
			}
		}
	}
	if len(ours)+len(theirs) == 0 {
		ours = []string{"true"} // the default network
	}
	return ours, theirs
}

// Setting returns the user's label, or else the annotation, with one of Stellar's keys.
func (r Line) Setting(key string) (value string) {
	for _, pair := range slices.Concat(r.Values("annotation"), r.Values("label")) {
		if v, ok := strings.CutPrefix(pair, key+"="); ok {
			value = v
		}
	}
	return value
}

// Networks returns the networks of Stellar that the container asks for by label.
func (r Line) Networks() []string {
	switch own := r.Setting(labels.Network); own {
	case "":
		ours, _ := r.SplitNetworks()
		return ours
	case "false", "none":
		return nil
	default:
		return strings.Split(strings.ReplaceAll(own, " ", ""), ",")
	}
}

// Strict reports whether the container must not run without Stellar's networks. That is so unless
// it asks for none, or its user has declined by label.
func (r Line) Strict() bool { return len(r.Networks()) > 0 && r.Setting(labels.Strict) != "false" }

// AddressLabels returns the labels for --ip and --mac-address, which nerdctl neither checks nor
// applies under --net none. They mean the first network.
func (r Line) AddressLabels() (out []Flag) {
	if ip := r.Last("ip"); ip != "" {
		out = append(out, NewLabel(labels.IP, ip))
	}
	if mac := r.Last("mac-address"); mac != "" {
		out = append(out, NewLabel(labels.MAC, mac))
	}
	return out
}

// Address returns what --ip asks for in the first network, zero for nothing.
func (r Line) Address() netip.Addr {
	addr, _ := netip.ParseAddr(cmp.Or(r.Setting(labels.IP), r.Last("ip"))) // the agent reports a bad one
	return addr
}

// WithNetworkLabels replaces Stellar's networks in --network by labels. It returns the flags that go before the
// others, so that a label of the user's counts more, and the engine's own networks. A container that asks
// for none of those gets none. networkValues turns them into the values of --network.
func (r Line) WithNetworkLabels(networkValues func([]string) []string) (rest Line, front []Flag, theirs []string) {
	ours, theirs := r.SplitNetworks()
	if rest = r; len(ours) > 0 {
		if theirs == nil {
			theirs = []string{"none"}
		}
		front = append(front, NewLabel(labels.Network, cmp.Or(r.Setting(labels.Network), strings.Join(ours, ","))))
		for _, value := range networkValues(theirs) {
			front = append(front, NewFlag("network", value))
		}
		rest.Flags = r.Without("network", "net")
	}
	if rest.Strict() {
		front = append(front, NewLabel(labels.Strict, "true"))
	}
	return rest, front, theirs
}

// Mappings returns the ports that Stellar is to publish, as the user wrote them.
func (r Line) Mappings() []string {
	mappings := []string{r.Setting(labels.Publish)}
	if _, theirs := r.SplitNetworks(); slices.Contains(theirs, "stellar") || len(r.Networks()) > 0 && (theirs == nil || slices.Equal(theirs, []string{"none"})) {
		mappings = append(mappings, r.Values("publish")...)
	}
	return mappings
}

// WithPublishLabel moves the mappings that move selects from --publish to Stellar's label. Those of them
// that keep selects stay in --publish, too; keep may be nil.
func (r Line) WithPublishLabel(move, keep func(mapping string) bool) Line {
	var flags []Flag
	var moved []string
	for _, f := range r.Flags {
		if f.Name != "publish" {
			flags = append(flags, f)
			continue
		}
		var kept []string
		for mapping := range strings.SplitSeq(f.Value, ",") {
			if move(mapping) {
				moved = append(moved, mapping)
			}
			if !move(mapping) || keep != nil && keep(mapping) {
				kept = append(kept, mapping)
			}
		}
		switch {
		case strings.Join(kept, ",") == f.Value:
			flags = append(flags, f)
		case len(kept) > 0:
			flags = append(flags, NewFlag(f.Name, strings.Join(kept, ",")))
		}
	}
	if moved == nil {
		return r
	}
	if own := r.Setting(labels.Publish); own != "" { // the last label counts, so it has to include the user's
		moved = slices.Insert(moved, 0, own)
	}
	r.Flags = append(flags, NewLabel(labels.Publish, strings.Join(moved, ",")))
	return r
}

// WithPublishAllLabel replaces -P by Stellar's label. It leaves the flag in place, switched off,
// so that a nerdctl that does not list exposed ports yet refuses the command.
func (r Line) WithPublishAllLabel() Line {
	if r.enabled("publish-all") {
		off := Flag{"publish-all", "false", []string{"--publish-all=false"}}
		r.Flags = append(r.Without("publish-all"), off, NewLabel(labels.PublishAll, "true"))
	}
	return r
}
