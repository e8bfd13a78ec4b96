package docker

import (
	"slices"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/internal/engine/runline"
)

// NormalizeRun makes `--network stellar` work with Docker. With nerdctl, that flag selects the CNI network called
// stellar, but Docker has no such network.
//
// NormalizeRun therefore replaces "stellar" with "true". RunArgs later moves the value into the label
// stellar.io/network, where "true" means Stellar's default network.
func NormalizeRun(r runline.Line) runline.Line {
	r.Flags = slices.Clone(r.Flags)
	for i, f := range r.Flags {
		isNetworkFlag := f.Name == "network" || f.Name == "net"
		if isNetworkFlag && f.Value == "stellar" {
			r.Flags[i] = runline.NewFlag(f.Name, "true")
		}
	}
	return r
}

// RunArgs returns the `docker run` arguments that attach the container to Stellar's networks. With --network none,
// Docker ignores or rejects the flags for ports, addresses and aliases, so RunArgs converts these flags to labels.
func RunArgs(r runline.Line) []string {
	r, front, theirs := r.WithNetworkLabels(slices.Clone)
	usesStellar := len(r.Networks()) > 0 || len(front) > 0
	if usesStellar && slices.Equal(theirs, []string{"none"}) {
		front = append(front, r.AddressLabels()...)
		if aliases := r.Values("network-alias", "net-alias"); len(aliases) > 0 {
			front = append(front, runline.NewLabel(labels.Aliases, strings.Join(aliases, ",")))
		}
		r.Flags = r.Without("ip", "mac-address", "network-alias", "net-alias")
		r = r.WithPublishLabel(func(string) bool { return true }, nil).WithPublishAllLabel()
	}
	var out []string
	for _, f := range slices.Concat(front, r.Flags) {
		out = append(out, f.Args...)
	}
	return append(out, r.Command...)
}
