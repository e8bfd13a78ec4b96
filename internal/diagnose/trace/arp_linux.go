package trace

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"stellar.io/stellar/internal/linux/arp"
	"stellar.io/stellar/internal/linux/nlx"
)

// arpWait is how long answers to one ARP request are waited for; two machines with
// one address both answer within milliseconds.
const arpWait = 300 * time.Millisecond

// whoHas asks the link for the hardware addresses of a, once without and, if nobody
// answers, once with a sender's address. asked is false where that is not possible:
// nothing follows from the silence then.
func whoHas(ctx context.Context, l nlx.Link, a, own netip.Addr) (answers []string, asked bool) {
	for _, from := range []netip.Addr{netip.IPv4Unspecified(), own} {
		if !from.Is4() {
			continue
		}
		found, err := arp.Query{Index: l.Index, Targets: []netip.Addr{a}, From: from, Waits: []time.Duration{arpWait}}.WhoHas(ctx)
		if err != nil {
			return nil, false
		}
		if len(found[a]) > 0 {
			return found[a], true
		}
	}
	return nil, true
}

// ofOneMachine leaves one of those that answered for a node's address if all of them
// answer for the gateway of its subnet as well, which no other machine has: then they
// are interfaces of that node on one link. Pure.
func ofOneMachine(answers, own []string) []string {
	for _, mac := range answers {
		if !slices.Contains(own, mac) {
			return answers
		}
	}
	return answers[:1]
}
