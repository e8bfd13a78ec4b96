package nerdctl

import (
	"cmp"
	"slices"
	"strings"

	"stellar.io/stellar/agent/labels"
)

// ForDocker returns the command line as Docker has to read it. Docker has no CNI network called
// stellar, so that name means the default network.
func (r Run) ForDocker() Run {
	r.flags = slices.Clone(r.flags)
	for i, f := range r.flags {
		if (f.name == "network" || f.name == "net") && f.value == "stellar" {
			r.flags[i] = newFlag(f.name, "true")
		}
	}
	return r
}

// DockerArgs is WithNetwork for `docker run`. Under --network none Docker ignores or refuses the flags
// about ports, addresses and aliases, so they become labels.
func (r Run) DockerArgs() []string {
	ours, theirs := r.networks()
	var front []flag // so that a label of the user's counts more
	if len(ours) > 0 {
		if theirs == nil {
			theirs = []string{"none"}
		}
		front = append(front, newLabel(labels.Network, cmp.Or(r.setting(labels.Network), strings.Join(ours, ","))))
		for _, name := range theirs {
			front = append(front, newFlag("network", name))
		}
		r.flags = r.without("network", "net")
	}
	if r.Strict() {
		front = append(front, newLabel(labels.Strict, "true"))
	}
	if wanted := len(ours) > 0 || len(r.Networks()) > 0; wanted && slices.Equal(theirs, []string{"none"}) {
		front = append(front, r.addressLabels()...)
		if aliases := r.values("network-alias", "net-alias"); len(aliases) > 0 {
			front = append(front, newLabel(labels.Aliases, strings.Join(aliases, ",")))
		}
		r.flags = r.without("ip", "mac-address", "network-alias", "net-alias")
		r = r.withPublishLabel(func(string) bool { return true }, nil).withPublishAllLabel()
	}
	var out []string
	for _, f := range slices.Concat(front, r.flags) {
		out = append(out, f.args...)
	}
	return append(out, r.command...)
}
