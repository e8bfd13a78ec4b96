package dns

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"unicode"

	"stellar.io/stellar/ipam"
)

// Report is what a node says about its own endpoints.
type Report struct {
	// Subnets are those for which Hosts is complete.
	Subnets []netip.Prefix      `json:"subnets"`
	Hosts   map[netip.Addr]Host `json:"hosts"`
}

// Encode returns the report as a peer reads it.
func (r Report) Encode() ([]byte, error) {
	r.Hosts = maps.Clone(r.Hosts)
	for addr, h := range r.Hosts {
		if r.Hosts[addr] = h.shareable(); h.Owner == "" && h.Name == addrLabel(addr) { // see withView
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
func decodeReport(data []byte, p Peer) (Report, error) {
	var in Report
	if err := json.Unmarshal(data, &in); err != nil {
		return Report{}, fmt.Errorf("decode the report: %w", err)
	}
	out := Report{Hosts: map[netip.Addr]Host{}}
	for _, k := range p.Subnets {
		if slices.Contains(in.Subnets, k.Prefix) {
			out.Subnets = append(out.Subnets, k.Prefix)
		}
	}
	for addr, h := range in.Hosts {
		if k, ok := p.subnetOf(addr); ok && out.covers(addr) && h.wellFormed() {
			h.Addr, h.Node, h.Network = addr, p.ID, k.Network
			out.Hosts[addr] = h.shareable()
		}
	}
	return out, nil
}

// wellFormed reports whether the replicated state could hold the host's names and texts.
func (h Host) wellFormed() bool {
	names := slices.Concat(h.ownNames(), h.sharedNames())
	texts := h.Owner + h.Project + h.CNINetwork
	return !slices.ContainsFunc(names, func(name string) bool { return !valid(name) }) &&
		len(strings.Join(names, ",")) <= 2*ipam.MaxNameList+4*maxName &&
		len(texts) <= 4*maxName && !strings.ContainsFunc(texts, unicode.IsControl)
}

func (h Host) equal(o Host) bool {
	return h.Addr == o.Addr && h.Network == o.Network && h.Node == o.Node && h.Name == o.Name && h.Owner == o.Owner &&
		h.Port == o.Port && h.Unready == o.Unready && h.AAAA == o.AAAA && h.Project == o.Project && h.CNINetwork == o.CNINetwork &&
		slices.Equal(h.Services, o.Services) && slices.Equal(h.Secondary, o.Secondary) && slices.Equal(h.Aliases, o.Aliases) &&
		slices.Equal(h.Search, o.Search) && slices.Equal(h.Networks, o.Networks) && maps.Equal(h.Links, o.Links) &&
		slices.Equal(h.Resolvers, o.Resolvers) && slices.Equal(h.FallbackNames, o.FallbackNames)
}
