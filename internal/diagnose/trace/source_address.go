package trace

import (
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/linux/noderules/layout"
)

// sourceAddress adds the hop for the address with which a container's requests leave the host: the container's own
// within the cluster, and the host's outside.
func (p *path) sourceAddress() {
	f := p.f
	if f.Answering {
		return
	}
	rewrites := f.Host.Filters.Rewrites(p.outgoing("", f.Uplink().Name))
	var rewrite firewall.Rewrite
	if len(rewrites) > 0 {
		rewrite = rewrites[max(0, slices.IndexFunc(rewrites, func(r firewall.Rewrite) bool { return r.Certain }))]
	}
	if f.Network.Contains(f.Remote.Address) && !f.leavesByPlainBridge() {
		p.add(whatSource, f.Local.String(), f.sourceWithinCluster(rewrite))
		return
	}
	v := f.sourceOutsideCluster(rewrite)
	p.add(whatSource, f.Local.String(), v)
	p.hops[len(p.hops)-1].Masqueraded = v.state == api.TraceOK && (rewrite.Certain || f.leavesByPlainBridge())
}

// leavesByPlainBridge reports whether the packets leave by the bridge of a connected network, which Docker masquerades.
func (f *Facts) leavesByPlainBridge() bool { return f.Lease.IsValid() && f.ConnectedAddress.IsValid() }

// sourceWithinCluster evaluates the rule that rewrites the source address. rewrite is zero if there is none.
func (f *Facts) sourceWithinCluster(rewrite firewall.Rewrite) verdict {
	switch {
	case f.Lease.IsValid():
		return fine("translated to %s", f.Lease)
	case f.InDocker, rewrite.Where == "": // Stellar's rule comes before Docker's.
		return fine("unchanged")
	case rewrite.Certain:
		return warningFix(cause.Masquerade, rewrite.Fix,
			"packets between containers are masqueraded: %s: %s", rewrite.Where, rewrite.Rule)
	}
	return warningFix(cause.Masquerade, rewrite.Fix,
		"some packets between containers may be masqueraded: %s: %s", rewrite.Where, rewrite.Rule)
}

func (f *Facts) sourceOutsideCluster(rewrite firewall.Rewrite) verdict {
	source := netip.PrefixFrom(f.Local.Address, f.Local.Address.BitLen())
	bridge := firewall.DockerBridge{Name: f.BridgeName, Masqueraded: source}
	switch {
	case rewrite.Certain:
		return fine("masqueraded (%s)", strings.TrimPrefix(rewrite.Where, "nftables chain "))
	case f.leavesByPlainBridge() && f.Host.Filters.Masquerades(bridge, f.Uplink().Name, f.Remote.Address):
		return fine("masqueraded by Docker")
	case len(f.Host.Filters.Doubts) > 0:
		return unknown("%s", f.Host.Filters.Doubts[0])
	case f.leavesByPlainBridge():
		return f.dockerRulesMissing("NAT", "the bridge "+f.BridgeName, offline)
	case rewrite.Where != "" && (!f.Masquerade || f.hasOwnMasqueradeRule()):
		return warning(cause.Masquerade, "", "may be masqueraded: %s: %s", rewrite.Where, rewrite.Rule)
	case !f.Masquerade:
		return fine("unchanged: masquerade is off in the configuration")
	}
	table := "ip " + layout.Table
	if f.IPv6 {
		table = "ip6 " + layout.Table
	}
	v := broken(cause.Masquerade, cause.FixRestart(), "the masquerade rule is missing from nftables table %s: "+
		"containers reach nothing outside the cluster", table)
	if rewrite.Where != "" {
		v.state, v.detail = api.TraceWarn, v.detail+", unless a rule of "+rewrite.Where+" applies"
	}
	return v.about("ip " + layout.Table)
}

func (f *Facts) hasOwnMasqueradeRule() bool {
	otherFamily := "ip6"
	if f.IPv6 {
		otherFamily = "ip"
	}
	return slices.ContainsFunc(f.Host.Filters.Chains, func(c *firewall.Chain) bool {
		isOwn := c.Family != otherFamily && layout.IsOwn(c.Table) && c.Name == layout.Postrouting
		return isOwn && slices.ContainsFunc(c.Rules, firewall.Rule.Masquerades)
	})
}

// offline is the effect of a missing NAT rule on a Docker network.
const offline = "its containers reach nothing outside the cluster"

// DockerRulesFindings evaluates the rules that dockerd has written for its bridges, for packets to f.Remote.
func DockerRulesFindings(f *Facts, bridges []firewall.DockerBridge) []api.CheckFinding {
	uplink, _ := f.Host.DefaultLink()
	var unfiltered, untranslated []string
	for _, b := range bridges {
		switch {
		case !f.Host.FiltersRead || f.link(b.Name).Index == 0:
		case !f.Host.Filters.DockerFilters(b):
			unfiltered = append(unfiltered, b.Network)
		case b.Masqueraded.IsValid() && !f.Host.Filters.Masquerades(b, uplink.Name, f.Remote.Address):
			untranslated = append(untranslated, b.Network)
		}
	}
	p := &path{f: f}
	switch networks := listNetworks(slices.Concat(unfiltered, untranslated)); {
	case unfiltered != nil:
		const open = "its containers are open to other networks, or offline"
		p.add(whatSource, f.Node, f.dockerRulesMissing("firewall", networks, open))
	case untranslated != nil:
		p.add(whatSource, f.Node, f.dockerRulesMissing("NAT", networks, offline))
	}
	return p.findings
}

// dockerRulesMissing reports that Docker's own rules are gone. The agent restores only Stellar's rules, and dockerd
// writes its rules only when it starts or creates a network.
func (f *Facts) dockerRulesMissing(kind, object, effect string) verdict {
	return brokenFix(cause.DockerRules, f.Host.Filters.FixDockerRules(f.DockerMajor),
		"Docker's own %s rules are missing for %s, as after a flush of the firewall: %s", kind, object, effect)
}

func listNetworks(names []string) string {
	const maxListed = 20
	if len(names) == 1 {
		return "the network " + names[0]
	}
	if len(names) > maxListed {
		names = append(names[:maxListed], "…")
	}
	return "the networks " + strings.Join(names, ", ")
}
