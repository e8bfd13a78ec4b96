package portforward

import (
	"net/netip"
	"slices"
)

// Delivery describes how this node delivers the packets of a forwarded port to a local container.
type Delivery struct {
	Addr  netip.Addr `json:"addr"`  // the container's address to which the packets are translated
	Lease netip.Addr `json:"lease"` // the container's Stellar address; identifies the container in later rule updates
	// Bridge is the container's bridge, and BridgePort is the container's host-side interface. They are set only if
	// another program, such as Docker, assigned Addr.
	//
	// Docker may give Addr to another container at any time, and that container must not receive the forwarded packets.
	// The interface name tells the two apart, because each container start gets a new name. The firewall therefore
	// drops the packets unless they leave through BridgePort.
	Bridge     string `json:"bridge,omitempty"`
	BridgePort string `json:"bridgePort,omitempty"`
	// Masquerade replaces each client's address by an address of the host. The container needs that if its default
	// route does not lead to the host.
	Masquerade bool `json:"masquerade,omitempty"`
}

// Destinations returns the Destination of every entry in s.Listeners and s.Targets.
func Destinations(s Spec) (all []Destination) {
	for _, l := range s.Listeners {
		all = append(all, l.Destination)
	}
	for _, t := range s.Targets {
		all = append(all, t.Destination)
	}
	return all
}

// DeliveryTo returns the Delivery for the container with the given Stellar address. ok is false if no forwarded port of
// the given protocol leads to that container.
func (s Spec) DeliveryTo(lease netip.Addr, protocol uint8) (delivery Delivery, ok bool) {
	for _, d := range Destinations(s) {
		if d.Delivery.Lease == lease && d.Ports.Protocol == protocol {
			return d.Delivery, true
		}
	}
	return Delivery{}, false
}

// Bridges returns the sorted names of the bridges to which forwarded ports deliver packets.
func (s Spec) Bridges() (names []string) {
	for _, d := range BridgedDeliveries(s) {
		names = append(names, d.Bridge)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// BridgedDeliveries returns the distinct deliveries that are restricted to one bridge port.
func BridgedDeliveries(s Spec) (all []Delivery) {
	for _, d := range Destinations(s) {
		if d.Delivery.BridgePort != "" && !slices.Contains(all, d.Delivery) {
			all = append(all, d.Delivery)
		}
	}
	return all
}
