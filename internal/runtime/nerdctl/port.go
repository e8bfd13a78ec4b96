package nerdctl

import (
	"slices"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/internal/base/publish"
)

// NeedsLabel reports whether a mapping of --publish must go into stellar.io/publish for a
// container under --net none. nerdctl refuses port 53, at which Stellar's DNS server listens, and
// does not see Stellar's ports when it picks a free one. It also stores 0.0.0.0 for a mapping without
// an address, so that the two cannot be told apart. A mapping that Stellar cannot parse stays with
// nerdctl.
func NeedsLabel(mapping string) bool {
	ports, err := publish.Parse(mapping)
	return err == nil && slices.ContainsFunc(ports, publish.Port.Dynamic) || needsLabelWithCNI(mapping)
}

// needsLabelWithCNI is NeedsLabel for a container whose only network is Stellar's CNI network.
func needsLabelWithCNI(mapping string) bool {
	ports, err := publish.Parse(mapping)
	return err == nil && slices.ContainsFunc(ports, func(p publish.Port) bool { return !p.ServesIPv4() || p.Family == publish.IPv4 }) || hasDNSPort(mapping)
}

// Mappings returns the ports that Stellar is to publish, as the user wrote them.
func (r Run) Mappings() []string {
	mappings := []string{r.setting(labels.Publish)}
	if _, theirs := r.networks(); slices.Contains(theirs, "stellar") || len(r.Networks()) > 0 && (theirs == nil || slices.Equal(theirs, []string{"none"})) {
		mappings = append(mappings, r.values("publish")...)
	}
	return mappings
}

func hasDNSPort(mapping string) bool {
	ports, err := publish.Parse(mapping)
	return err == nil && slices.ContainsFunc(ports, func(p publish.Port) bool { return !p.Dynamic() && p.HostPort == publish.DNSPort })
}

// FitsLabel reports whether containerd takes a label with the mappings.
func FitsLabel(mappings []string) bool {
	const maxLabel = 4096 // key and value
	return len(labels.Publish)+len(strings.Join(mappings, ",")) <= maxLabel
}

// withAllPortsInLabel is for --net none. The agent may not see nerdctl's data root, so the label gets all
// mappings that Stellar can parse. nerdctl keeps those that it accepts, for `nerdctl port`.
func (r Run) withAllPortsInLabel() Run {
	if !FitsLabel(r.Mappings()) {
		return r.withPublishLabel(NeedsLabel, nil)
	}
	valid := func(mapping string) bool {
		_, err := publish.Parse(mapping)
		return err == nil
	}
	return r.withPublishLabel(valid, func(mapping string) bool { return !r.NoIptables && !NeedsLabel(mapping) })
}

// withPublishLabel moves the mappings that move selects from --publish to Stellar's label. Those of them
// that keep selects stay in --publish, too; keep may be nil.
func (r Run) withPublishLabel(move, keep func(mapping string) bool) Run {
	var flags []flag
	var moved []string
	for _, f := range r.flags {
		if f.name != "publish" {
			flags = append(flags, f)
			continue
		}
		var kept []string
		for mapping := range strings.SplitSeq(f.value, ",") {
			if move(mapping) {
				moved = append(moved, mapping)
			}
			if !move(mapping) || keep != nil && keep(mapping) {
				kept = append(kept, mapping)
			}
		}
		switch {
		case strings.Join(kept, ",") == f.value:
			flags = append(flags, f)
		case len(kept) > 0:
			flags = append(flags, newFlag(f.name, strings.Join(kept, ",")))
		}
	}
	if moved == nil {
		return r
	}
	if own := r.setting(labels.Publish); own != "" { // the last label counts, so it has to include the user's
		moved = slices.Insert(moved, 0, own)
	}
	r.flags = append(flags, newLabel(labels.Publish, strings.Join(moved, ",")))
	return r
}

// withPublishAllLabel replaces -P by Stellar's label. It leaves the flag in place, switched off,
// so that a nerdctl that does not list exposed ports yet refuses the command.
func (r Run) withPublishAllLabel() Run {
	if r.enabled("publish-all") {
		off := flag{"publish-all", "false", []string{"--publish-all=false"}}
		r.flags = append(r.without("publish-all"), off, newLabel(labels.PublishAll, "true"))
	}
	return r
}
