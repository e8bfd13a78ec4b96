package runline

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/internal/base/labelspec"
)

// isEngineNetwork reports whether the engine handles a --network value itself. That is true of the built-in networks,
// the CNI network "stellar", and values such as container:NAME.
func isEngineNetwork(network string) bool {
	return slices.Contains([]string{"host", "none", "bridge", "stellar"}, network) || strings.Contains(network, ":")
}

// SplitNetworks divides the --network values into Stellar's networks (ours) and the engine's networks (theirs).
func (r Line) SplitNetworks() (ours, theirs []string) {
	for _, value := range r.Values("network", "net") {
		for name := range strings.SplitSeq(value, ",") {
			switch {
			case name == "" || slices.Contains(ours, name) || slices.Contains(theirs, name):
			case isEngineNetwork(name):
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

// Setting returns the value of the --label or --annotation with the given key. A label takes precedence.
func (r Line) Setting(key string) (value string) {
	for _, pair := range slices.Concat(r.Values("annotation"), r.Values("label")) {
		if v, ok := strings.CutPrefix(pair, key+"="); ok {
			value = v
		}
	}
	return value
}

// Networks returns the Stellar networks that the container requests. An explicit label takes precedence over --network.
func (r Line) Networks() []string {
	switch own := r.Setting(labels.Network); {
	case own == "":
		ours, _ := r.SplitNetworks()
		return ours
	case labelspec.Declines(own, nil): // If a network is called no or off, the agent still attaches it.
		return nil
	default:
		return strings.Split(strings.ReplaceAll(own, " ", ""), ",")
	}
}

// Strict reports whether the container must not run without its Stellar networks. That is the default for a container that
// requests a network, and stellar.io/strict=false turns it off.
func (r Line) Strict() bool { return len(r.Networks()) > 0 && r.Setting(labels.Strict) != "false" }

// AddressLabels returns the labels for --ip and --mac-address, which nerdctl neither checks nor applies under --net none.
// The labels apply to the first network.
func (r Line) AddressLabels() (out []Flag) {
	if ip := r.Last("ip"); ip != "" {
		out = append(out, NewLabel(labels.IP, ip))
	}
	if mac := r.Last("mac-address"); mac != "" {
		out = append(out, NewLabel(labels.MAC, mac))
	}
	return out
}

// Address returns the static address requested for the first network, or the zero address.
func (r Line) Address() netip.Addr {
	addr, _ := netip.ParseAddr(cmp.Or(r.Setting(labels.IP), r.Last("ip"))) // The agent reports an invalid address.
	return addr
}

// WithNetworkLabels moves Stellar's networks from --network into labels. It returns:
//   - rest: the remaining command line.
//   - front: the new flags. They must come first, so that the user's own labels override them.
//   - theirs: the engine's own networks. This is "none" if the user specified only Stellar networks.
//
// The callback networkValues formats the engine's networks as --network values.
func (r Line) WithNetworkLabels(networkValues func([]string) []string) (rest Line, front []Flag, theirs []string) {
	ours, theirs := r.SplitNetworks()
	rest = r
	if len(ours) > 0 {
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
	_, theirs := r.SplitNetworks()
	noEngineNetwork := theirs == nil || slices.Equal(theirs, []string{"none"})
	onlyStellarNetworks := len(r.Networks()) > 0 && noEngineNetwork
	if slices.Contains(theirs, "stellar") || onlyStellarNetworks {
		mappings = append(mappings, r.Values("publish")...)
	}
	return mappings
}

// WithPublishLabel moves each --publish mapping for which move returns true into Stellar's label. If the optional keep
// function also returns true, the mapping stays in --publish as well.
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
	if own := r.Setting(labels.Publish); own != "" { // Include the user's value, because the new label overrides it.
		moved = slices.Insert(moved, 0, own)
	}
	r.Flags = append(flags, NewLabel(labels.Publish, strings.Join(moved, ",")))
	return r
}

// WithPublishAllLabel replaces -P with the equivalent Stellar label.
//
// The label works only if nerdctl records the container's exposed ports, which old versions do not. Those versions also
// reject the flag --publish-all. So the result includes --publish-all=false, which has no effect on a new nerdctl but
// makes an old one fail visibly.
func (r Line) WithPublishAllLabel() Line {
	if r.enabled("publish-all") {
		off := Flag{"publish-all", "false", []string{"--publish-all=false"}}
		r.Flags = append(r.Without("publish-all"), off, NewLabel(labels.PublishAll, "true"))
	}
	return r
}
