package netsetup

import "stellar.io/stellar/internal/linux/rules"

const chainProbes = "probes"

// probeChains answer the liveness probes that other nodes send through the tunnel. The reset comes
// before the host's own filter, which may drop everything, and needs no running agent.
//
//	chain probes { type filter hook input priority -400;
//	    iifname TUNNEL tcp dport PORT ip saddr @node-addresses reject with tcp reset }
func probeChains(c Config) []rules.Chain {
	if c.Tunnel == "" || c.ProbePort == 0 {
		return nil
	}
	return []rules.Chain{{Name: chainProbes, Type: rules.Filter, Hook: rules.Input, Priority: guardPriority, Rules: []rules.Rule{
		rules.NewRule("other nodes' probes", rules.InName.Is(rules.Name(c.Tunnel)...), rules.IsTCP(), rules.DestPort.Is(port16(c.ProbePort)...),
			rules.In(nodeAddrSet, rules.Source), rules.Reset()),
	}}}
}
