package nerdctl

import (
	"slices"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/internal/engine/runline"
)

// RunArgs returns the `nerdctl run` arguments that attach the container to Stellar's networks. The container also joins
// any nerdctl networks that the user specified.
//
// The boolean argument reports whether iptables is installed. Without iptables, nerdctl rejects --publish.
func RunArgs(r runline.Line, iptables bool) []string {
	r, front, theirs := r.WithNetworkLabels(func(names []string) []string { return []string{strings.Join(names, ",")} })
	isSidecar := len(theirs) == 1 && workload.NetworkMode(theirs[0]).Container() != ""
	if policy := r.Last("restart"); policy != "" && policy != "no" && isSidecar {
		r.Flags = append(r.Without("restart"), runline.NewLabel(labels.SidecarRestart, policy))
	}
	switch wanted := len(r.Networks()) > 0 || len(front) > 0; {
	case wanted && slices.Equal(theirs, []string{"none"}):
		front = append(front, r.AddressLabels()...)
		r = withAllPortsInLabel(r, iptables).WithPublishAllLabel()
	case slices.Equal(theirs, []string{"stellar"}):
		r = r.WithPublishLabel(needsLabelWithCNI, nil)
	case wanted || slices.Contains(theirs, "stellar"):
		r = r.WithPublishLabel(hasDNSPort, nil) // nerdctl publishes all other ports.
	}
	var out []string
	for _, f := range slices.Concat(front, r.Flags) {
		if f.IsGlobal() && !strings.HasPrefix(f.Args[0], "--") {
			f = runline.NewFlag(f.Name, f.Value) // Use the long form, because short global flags are valid only before `run`.
		}
		out = append(out, f.Args...)
	}
	return append(out, r.Command...)
}

// needsLabel reports whether a --publish mapping must move to the label stellar.io/publish for a container with --net none.
// Mappings that Stellar cannot parse stay with nerdctl. The label is needed in three cases:
//   - The host port is 53, which nerdctl rejects because Stellar's DNS server listens there.
//   - The host port is dynamic, and nerdctl might pick a port that Stellar already publishes.
//   - The mapping is for one address family. nerdctl does not distinguish 0.0.0.0 from a missing address.
func needsLabel(mapping string) bool {
	ports, err := publish.Parse(mapping)
	return err == nil && slices.ContainsFunc(ports, publish.Port.Dynamic) || needsLabelWithCNI(mapping)
}

// needsLabelWithCNI is like needsLabel, but for a container whose only network is Stellar's CNI network.
func needsLabelWithCNI(mapping string) bool {
	ports, err := publish.Parse(mapping)
	hasOneFamily := func(p publish.Port) bool { return !p.ServesIPv4() || p.Family == publish.IPv4 }
	limitsFamily := err == nil && slices.ContainsFunc(ports, hasOneFamily)
	return limitsFamily || hasDNSPort(mapping)
}

func hasDNSPort(mapping string) bool {
	ports, err := publish.Parse(mapping)
	return err == nil && slices.ContainsFunc(ports, func(p publish.Port) bool { return !p.Dynamic() && p.HostPort == publish.DNSPort })
}

// maxLabel is containerd's limit for the key and the value of a label together.
const maxLabel = 4096

// fitsLabel reports whether a publish label with these mappings is within containerd's size limit.
func fitsLabel(mappings []string) bool {
	return len(labels.Publish)+len(strings.Join(mappings, ",")) <= maxLabel
}

// withAllPortsInLabel copies all valid port mappings into Stellar's label, for a container with --net none. The label is
// needed because the agent may be unable to read nerdctl's data root. Mappings that nerdctl accepts also stay in --publish,
// so that `nerdctl port` shows them.
func withAllPortsInLabel(r runline.Line, iptables bool) runline.Line {
	if !fitsLabel(r.Mappings()) {
		return r.WithPublishLabel(needsLabel, nil)
	}
	valid := func(mapping string) bool {
		_, err := publish.Parse(mapping)
		return err == nil
	}
	return r.WithPublishLabel(valid, func(mapping string) bool { return iptables && !needsLabel(mapping) })
}
