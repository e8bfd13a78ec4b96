package forwards

import (
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/egress"
	"stellar.io/stellar/internal/linux/portforward"
	"stellar.io/stellar/netsetup"
)

var errNotAttached = errors.New("the agent knows no interface of the container")

// Endpoint is an attached interface of one of this node's containers.
type Endpoint struct {
	Lease      netip.Addr
	HostIfname string
	// DockerAddress and DockerBridge are set if Docker has created the interface.
	DockerAddress netip.Addr
	DockerBridge  string
	PID           int  // the process ID of the container's task; 0 if unknown
	WithoutTask   bool // the network namespace was attached by its path, so PID is never set
}

// deliveries determines how this node delivers forwarded packets to its own containers. The Keeper creates a new value
// for each reconciliation round.
type deliveries struct {
	net       *netsetup.Network
	endpoints func() []Endpoint
	last      portforward.Spec
	// incomplete is set if a container could not be inspected, for example just after the agent has started. The Keeper
	// then retries the reconciliation.
	incomplete bool
}

func newDeliveries(src Sources, last portforward.Spec) *deliveries {
	return &deliveries{net: src.Net, endpoints: sync.OnceValue(src.Endpoints), last: last}
}

// to chooses the address and interface on which a local container receives forwarded packets. The leases parameter
// lists the container's Stellar addresses. If the container cannot be inspected, the previous choice is kept, so that
// existing connections survive. The method implements Planner.Delivery.
func (d *deliveries) to(leases []netip.Addr, protocol uint8) portforward.Delivery {
	first, replying := leases[0], d.net.ReplyingAddress(leases)
	if protocol == unix.IPPROTO_TCP && replying == first {
		// Stellar created the interface with this address, and a routing rule sends TCP replies back through that
		// interface. So the container's default route does not matter.
		return portforward.Delivery{Addr: first, Lease: first}
	}
	delivery, err := d.inspect(leases, protocol)
	if err == nil {
		delivery.Lease = first
		return delivery
	}
	d.incomplete = true
	if kept, ok := d.last.DeliveryTo(first, protocol); ok {
		return kept
	}
	// Fall back to the address from which the container replies. An address that Stellar assigned is safe to use. An
	// address that Docker assigned may pass to another container, so it is normally used only together with the
	// container's bridge port, which is unknown here. Accept a Docker address anyway if the previous Spec used it: an
	// earlier release saved no bridge port, and existing connections must survive the upgrade.
	if slices.Contains(leases, replying) || leadsTo(d.last, replying) {
		return portforward.Delivery{Addr: replying, Lease: first}
	}
	return portforward.Delivery{}
}

// leadsTo reports whether s forwards any port to addr.
func leadsTo(s portforward.Spec, addr netip.Addr) bool {
	if slices.ContainsFunc(s.Listeners, func(l portforward.Listener) bool { return l.Addr == addr }) {
		return true
	}
	return slices.ContainsFunc(s.Targets, func(t portforward.Target) bool { return t.Addr == addr })
}

// inspect finds a local container by its Stellar addresses (leases) and reads the container's default route. It then
// chooses the interface on which the container receives forwarded packets.
func (d *deliveries) inspect(leases []netip.Addr, protocol uint8) (portforward.Delivery, error) {
	all := d.endpoints()
	var attached []Endpoint
	for _, lease := range leases {
		if i := slices.IndexFunc(all, func(e Endpoint) bool { return e.Lease == lease }); i >= 0 {
			attached = append(attached, all[i])
		}
	}
	if len(attached) == 0 {
		return portforward.Delivery{}, errNotAttached
	}
	if attached[0].WithoutTask {
		return deliveryBy(attached[0]), nil
	}
	namespace, err := d.net.OpenPID(attached[0].PID, time.Time{})
	if err != nil {
		return portforward.Delivery{}, err
	}
	defer namespace.Close()
	link, err := egress.ContainerLink(namespace.FD())
	if err != nil {
		return portforward.Delivery{}, err
	}
	if link.Bridge != "" {
		closed, err := egress.DockerUsesNftables()
		if err != nil {
			return portforward.Delivery{}, err
		}
		if closed {
			link.Bridge = ""
		}
	}
	return chooseDelivery(attached, link, protocol), nil
}

// chooseDelivery picks the interface on which a container receives forwarded packets. The attached parameter lists the
// container's interfaces in Stellar networks, and link is the interface with the container's default route. The
// function has no side effects.
//
// Replies must leave through the interface on which the requests arrived, so the interface with the default route is
// preferred. If that interface is outside Stellar's networks, TCP prefers an interface that Stellar created, where a
// routing rule sends the replies back. The rule does not work for UDP, because a UDP socket bound to 0.0.0.0 takes its
// source address from the default route.
func chooseDelivery(attached []Endpoint, link egress.Link, protocol uint8) portforward.Delivery {
	withDefaultRoute := slices.IndexFunc(attached, func(e Endpoint) bool { return e.HostIfname == link.HostIfname })
	withRoutingRule := slices.IndexFunc(attached, func(e Endpoint) bool { return !e.DockerAddress.IsValid() })
	switch {
	case withDefaultRoute >= 0:
		return deliveryBy(attached[withDefaultRoute])
	case withRoutingRule >= 0 && protocol == unix.IPPROTO_TCP:
		return deliveryBy(attached[withRoutingRule])
	case link.Bridge != "":
		return portforward.Delivery{Addr: link.Addr, Bridge: link.Bridge, BridgePort: link.HostIfname}
	}
	delivery := deliveryBy(attached[0])
	delivery.Masquerade = true
	return delivery
}

// deliveryBy returns the delivery to the interface of an endpoint.
func deliveryBy(e Endpoint) portforward.Delivery {
	if e.DockerAddress.IsValid() {
		return portforward.Delivery{Addr: e.DockerAddress, Bridge: e.DockerBridge, BridgePort: e.HostIfname}
	}
	return portforward.Delivery{Addr: e.Lease}
}
