package publish

import (
	"fmt"
	"net/netip"
)

// Mapping is a port as CNI's clients and nerdctl write it in JSON.
type Mapping struct {
	HostPort      int    `json:"hostPort"`
	ContainerPort int    `json:"containerPort"`
	Protocol      string `json:"protocol"` // empty: tcp
	HostIP        string `json:"hostIP"`   // empty: all addresses
	// Reported marks an entry that Stellar has added to nerdctl's state for `nerdctl port` to show.
	// It asks for nothing.
	Reported bool `json:"stellarReported,omitempty"`
}

// FromMappings reads what CNI's clients and nerdctl ask for. A mapping without a port of the
// host asks for nothing.
func FromMappings(list []Mapping) ([]Port, error) {
	var all []Port
	for _, m := range list {
		if m.HostPort == 0 {
			continue
		}
		text := fmt.Sprintf("%d:%d", m.HostPort, m.ContainerPort)
		if addr, err := netip.ParseAddr(m.HostIP); m.HostIP != "" && (err != nil || !addr.IsUnspecified()) {
			text = m.HostIP + ":" + text
		}
		if m.Protocol != "" {
			text += "/" + m.Protocol
		}
		ports, err := parseField(text)
		if err != nil {
			return nil, err
		}
		if all = append(all, ports...); len(all) > MaxPorts {
			return nil, errTooMany
		}
	}
	return Merge(all)
}
