package check

import (
	"fmt"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/base/cause"
)

// Upstream is a resolver of the host, to which the DNS server forwards outside names.
type Upstream struct {
	Address netip.AddrPort
	Problem string // for example "does not answer"; empty if the resolver works
}

// The upstreams check adds one finding for each failing DNS resolver of the host. The findings are warnings as long as
// another resolver works, and errors otherwise.
func (j *judgement) upstreams() {
	report, effect := j.error, "containers resolve no names outside the cluster"
	if slices.ContainsFunc(j.f.Upstreams, func(u Upstream) bool { return u.Problem == "" }) {
		report, effect = j.warn, "containers use the other ones"
	}
	for _, u := range j.f.Upstreams {
		if u.Problem != "" {
			report(cause.DNSUpstream, u.Address.String(), fmt.Sprintf("the host's resolver %s %s; %s", u.Address, u.Problem, effect),
				"make that resolver answer, or remove it from the host's DNS settings")
		}
	}
}
