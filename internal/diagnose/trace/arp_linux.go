package trace

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"stellar.io/stellar/internal/diagnose/host"
	"stellar.io/stellar/internal/linux/arp"
)

// arpWaits has the timeout of each attempt.
var arpWaits = []time.Duration{150 * time.Millisecond, 300 * time.Millisecond, 450 * time.Millisecond}

// arpLinger is how long a second machine with the same address may answer later than the first.
const arpLinger = 40 * time.Millisecond

// WhoHas sends ARP requests on an uplink, and returns the MAC addresses that answer for each target. own is this node's
// address, which may be a target. The error is errors.ErrUnsupported if the uplink is not Ethernet.
//
// subnets has the subnet of each target that is a node. If all answers for a node also come for the gateway in its
// subnet, the answers come from that node's own interfaces, and only the first is returned.
func WhoHas(
	ctx context.Context, s *host.Snapshot, dev string, own netip.Addr, targets []netip.Addr, subnets map[netip.Addr]netip.Prefix,
) (map[netip.Addr][]string, error) {
	l, _ := s.Link(dev)
	if addrs := s.AddrsOf(dev); len(addrs) > 0 && !s.HasAddress(dev, own) {
		own = addrs[0].Addr() // A neighbour's reverse path filter would drop a request from another link's address.
	}
	query := arp.Query{Index: l.Index, Targets: targets, From: own, Waits: arpWaits, Linger: arpLinger}
	answers, err := query.WhoHas(ctx)
	query.Targets = nil
	for addr, macs := range answers {
		if len(macs) > 1 && subnets[addr].IsValid() {
			query.Targets = append(query.Targets, subnets[addr].Addr().Next())
		}
	}
	if query.Targets == nil {
		return answers, err
	}
	forGateways, err := query.WhoHas(ctx)
	for addr, macs := range answers {
		answers[addr] = ofOneMachine(macs, forGateways[subnets[addr].Addr().Next()])
	}
	return answers, err
}

// ofOneMachine returns only the first of the answers for a node's address if all of them are also in forGateway.
func ofOneMachine(answers, forGateway []string) []string {
	if slices.ContainsFunc(answers, func(mac string) bool { return !slices.Contains(forGateway, mac) }) {
		return answers
	}
	return answers[:1]
}
