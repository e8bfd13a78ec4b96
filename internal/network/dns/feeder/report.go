package feeder

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/network/dns/zone"
)

// Report lists a node's own endpoints. Peers fetch it directly from the node.
type Report struct {
	// Subnets are the subnets that the report covers. Hosts lists every container in these subnets.
	Subnets []netip.Prefix           `json:"subnets"`
	Hosts   map[netip.Addr]zone.Host `json:"hosts"`
}

// Encode returns the report as JSON for a peer, without the data that only this node uses.
func (r Report) Encode() ([]byte, error) {
	r.Hosts = maps.Clone(r.Hosts)
	for addr, h := range r.Hosts {
		// Omit the placeholder hosts that withView creates for containers without a valid name.
		r.Hosts[addr] = h.Shareable()
		if h.Owner == "" && h.Name == zone.AddrLabel(addr) {
			delete(r.Hosts, addr)
		}
	}
	return json.Marshal(r)
}

func (r Report) covers(addr netip.Addr) bool {
	return slices.ContainsFunc(r.Subnets, func(p netip.Prefix) bool { return p.Contains(addr) })
}

// decodeReport parses the list of containers that the peer p has sent. It drops subnets that are not allocated to p,
// and keeps only the well-formed hosts in the remaining subnets. Each host's node and network are taken from p, not
// from the report.
func decodeReport(data []byte, p zone.Peer) (Report, error) {
	var in Report
	if err := json.Unmarshal(data, &in); err != nil {
		return Report{}, fmt.Errorf("decode the report: %w", err)
	}
	out := Report{Hosts: map[netip.Addr]zone.Host{}}
	for _, k := range p.Subnets {
		if slices.Contains(in.Subnets, k.Prefix) {
			out.Subnets = append(out.Subnets, k.Prefix)
		}
	}
	for addr, h := range in.Hosts {
		if k, ok := p.SubnetOf(addr); ok && out.covers(addr) && h.WellFormed() {
			h.Addr, h.Node, h.Network = addr, p.ID, k.Network
			out.Hosts[addr] = h.Shareable()
		}
	}
	return out, nil
}
