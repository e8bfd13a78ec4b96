package nerdctl

import (
	"slices"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/engine/runline"
)

// RunArgs returns the arguments of `nerdctl run` by which the container gets Stellar's
// networks. One of nerdctl's own is the user's choice, and stays. Without iptables, nerdctl refuses each --publish.
func RunArgs(r runline.Line, iptables bool) []string {
	r, front, theirs := r.WithNetworkLabels(func(names []string) []string { return []string{strings.Join(names, ",")} })
	if policy := r.Last("restart"); policy != "" && policy != "no" && len(theirs) == 1 && strings.HasPrefix(theirs[0], "container:") {
		r.Flags = append(r.Without("restart"), runline.NewLabel(labels.SidecarRestart, policy))
	}
	switch wanted := len(r.Networks()) > 0 || len(front) > 0; {
	case wanted && slices.Equal(theirs, []string{"none"}):
		front = append(front, r.AddressLabels()...)
		r = withAllPortsInLabel(r, iptables).WithPublishAllLabel()
	case slices.Equal(theirs, []string{"stellar"}):
		r = r.WithPublishLabel(needsLabelWithCNI, nil)
	case wanted || slices.Contains(theirs, "stellar"):
		r = r.WithPublishLabel(hasDNSPort, nil) // nerdctl publishes the others
	}
	var out []string
	for _, f := range slices.Concat(front, r.Flags) {
		if f.IsGlobal() && !strings.HasPrefix(f.Args[0], "--") {
			f = runline.NewFlag(f.Name, f.Value) // nerdctl takes the letters of its own flags only before `run`
		}
		out = append(out, f.Args...)
	}
	return append(out, r.Command...)
}

// needsLabel reports whether a mapping of --publish must go into stellar.io/publish for a
// container under --net none. nerdctl refuses port 53, at which Stellar's DNS server listens, and
// does not see Stellar's ports when it picks a free one. It also stores 0.0.0.0 for a mapping without
// an address, so that the two cannot be told apart. A mapping that Stellar cannot parse stays with
// nerdctl.
func needsLabel(mapping string) bool {
	ports, err := publish.Parse(mapping)
	return err == nil && slices.ContainsFunc(ports, publish.Port.Dynamic) || needsLabelWithCNI(mapping)
}

// needsLabelWithCNI is needsLabel for a container whose only network is Stellar's CNI network.
func needsLabelWithCNI(mapping string) bool {
	ports, err := publish.Parse(mapping)
	return err == nil && slices.ContainsFunc(ports, func(p publish.Port) bool { return !p.ServesIPv4() || p.Family == publish.IPv4 }) || hasDNSPort(mapping)
}

func hasDNSPort(mapping string) bool {
	ports, err := publish.Parse(mapping)
	return err == nil && slices.ContainsFunc(ports, func(p publish.Port) bool { return !p.Dynamic() && p.HostPort == publish.DNSPort })
}

// maxLabel is containerd's limit for the key and the value of a label together.
const maxLabel = 4096

// fitsLabel reports whether containerd takes a label with the mappings.
func fitsLabel(mappings []string) bool {
	return len(labels.Publish)+len(strings.Join(mappings, ",")) <= maxLabel
}

// withAllPortsInLabel is for --net none. The agent may not see nerdctl's data root, so the label gets all
// mappings that Stellar can parse. nerdctl keeps those that it accepts, for `nerdctl port`.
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
