package feeder

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/network/dns/zone"
)

// Report is what a node says about its own endpoints.
type Report struct {
	// Subnets are those for which Hosts is complete.
	Subnets []netip.Prefix           `json:"subnets"`
	Hosts   map[netip.Addr]zone.Host `json:"hosts"`
}

// Encode returns the report as a peer reads it.
func (r Report) Encode() ([]byte, error) {
	r.Hosts = maps.Clone(r.Hosts)
	for addr, h := range r.Hosts {
		if r.Hosts[addr] = h.Shareable(); h.Owner == "" && h.Name == zone.AddrLabel(addr) { // see withView
			delete(r.Hosts, addr)
		}
	}
	return json.Marshal(r)
}

func (r Report) covers(addr netip.Addr) bool {
	return slices.ContainsFunc(r.Subnets, func(p netip.Prefix) bool { return p.Contains(addr) })
}

// decodeReport reads a peer's report. It keeps only subnets that the peer holds, and the valid
// hosts inside them; their node and network are what this node knows of the subnet.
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
