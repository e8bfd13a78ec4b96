package nerdctl

import (
	"slices"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/internal/base/publish"
)

// withDNSPortLabel moves the mappings of the host's port 53 from --publish to Stellar's label.
// nerdctl refuses a port at which anything listens, and Stellar's DNS server always does.
func (r Run) withDNSPortLabel() Run {
	var flags []flag
	var moved []string
	for _, f := range r.flags {
		if f.name != "publish" {
			flags = append(flags, f)
			continue
		}
		var kept []string
		before := len(moved)
		for mapping := range strings.SplitSeq(f.value, ",") {
			if hasDNSPort(mapping) {
				moved = append(moved, mapping)
			} else {
				kept = append(kept, mapping)
			}
		}
		switch value := strings.Join(kept, ","); {
		case len(moved) == before:
			flags = append(flags, f)
		case len(kept) > 0:
			flags = append(flags, flag{f.name, value, []string{"--publish", value}})
		}
	}
	if moved == nil {
		return r
	}
	var own string // the last label counts, so it has to include the user's
	for _, label := range r.values("label") {
		if value, ok := strings.CutPrefix(label, labels.Publish+"="); ok {
			own = value
		}
	}
	label := labels.Publish + "=" + strings.TrimPrefix(own+","+strings.Join(moved, ","), ",")
	r.flags = append(flags, flag{"label", label, []string{"--label", label}})
	return r
}

// hasDNSPort is false for a mapping that Stellar cannot parse, which stays with nerdctl.
func hasDNSPort(mapping string) bool {
	ports, err := publish.Parse(mapping)
	return err == nil && slices.ContainsFunc(ports, func(p publish.Port) bool { return p.HostPort == publish.DNSPort })
}
