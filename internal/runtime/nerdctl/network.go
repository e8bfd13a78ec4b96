package nerdctl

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

// networks divides what was given for --network.
func (r Run) networks() (ours, theirs []string) {
	for _, value := range r.values("network", "net") {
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

// setting returns the user's label, or else the annotation, with one of Stellar's keys.
func (r Run) setting(key string) (value string) {
	for _, pair := range slices.Concat(r.values("annotation"), r.values("label")) {
		if v, ok := strings.CutPrefix(pair, key+"="); ok {
			value = v
		}
	}
	return value
}

// Networks returns the networks of Stellar that the container asks for by label.
func (r Run) Networks() []string {
	switch own := r.setting(labels.Network); own {
	case "":
		ours, _ := r.networks()
		return ours
	case "false", "none":
		return nil
	default:
		return strings.Split(strings.ReplaceAll(own, " ", ""), ",")
	}
}

// Strict reports whether the container must not run without Stellar's networks. That is so unless
// it asks for none, or its user has declined by label.
func (r Run) Strict() bool { return len(r.Networks()) > 0 && r.setting(labels.Strict) != "false" }

// WithNetwork returns the arguments of `nerdctl run` by which the container gets Stellar's
// networks. One of nerdctl's own is the user's choice, and stays.
func (r Run) WithNetwork() []string {
	ours, theirs := r.networks()
	var front []flag // so that a label of the user's counts more
	if len(ours) > 0 {
		if theirs == nil {
			theirs = []string{"none"}
		}
		front = append(front, newLabel(labels.Network, cmp.Or(r.setting(labels.Network), strings.Join(ours, ","))), newFlag("network", strings.Join(theirs, ",")))
		r.flags = r.without("network", "net")
	}
	if r.Strict() {
		front = append(front, newLabel(labels.Strict, "true"))
	}
	if policy := r.last("restart"); policy != "" && policy != "no" && len(theirs) == 1 && strings.HasPrefix(theirs[0], "container:") {
		r.flags = append(r.without("restart"), newLabel(labels.SidecarRestart, policy))
	}
	switch wanted := len(ours) > 0 || len(r.Networks()) > 0; {
	case wanted && slices.Equal(theirs, []string{"none"}):
		front = append(front, r.addressLabels()...)
		r = r.withAllPortsInLabel().withPublishAllLabel()
	case slices.Equal(theirs, []string{"stellar"}):
		r = r.withPublishLabel(needsLabelWithCNI, nil)
	case wanted || slices.Contains(theirs, "stellar"):
		r = r.withPublishLabel(hasDNSPort, nil) // nerdctl publishes the others
	}
	var out []string
	for _, f := range slices.Concat(front, r.flags) {
		if slices.Contains(globals, f.name) && !strings.HasPrefix(f.args[0], "--") {
			f = newFlag(f.name, f.value) // nerdctl takes the letters of its own flags only before `run`
		}
		out = append(out, f.args...)
	}
	return append(out, r.command...)
}

// addressLabels returns the labels for --ip and --mac-address, which nerdctl neither checks nor
// applies under --net none. They mean the first network.
func (r Run) addressLabels() (out []flag) {
	if ip := r.last("ip"); ip != "" {
		out = append(out, newLabel(labels.IP, ip))
	}
	if mac := r.last("mac-address"); mac != "" {
		out = append(out, newLabel(labels.MAC, mac))
	}
	return out
}

// Address returns what --ip asks for in the first network, zero for nothing.
func (r Run) Address() netip.Addr {
	addr, _ := netip.ParseAddr(cmp.Or(r.setting(labels.IP), r.last("ip"))) // the agent reports a bad one
	return addr
}
