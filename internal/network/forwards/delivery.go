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
	// incomplete is set once a container could not be inspected, as in the first moments after the agent's start.
	incomplete bool
}

func newDeliveries(src Sources, last portforward.Spec) *deliveries {
	return &deliveries{net: src.Net, endpoints: sync.OnceValue(src.Endpoints), last: last}
}

// to returns how to deliver packets to the container with the given leases. If the container cannot be inspected, it
// returns the previous delivery, so that existing connections survive. It implements Planner.Delivery.
func (d *deliveries) to(leases []netip.Addr, protocol uint8) portforward.Delivery {
	first, replying := leases[0], d.net.ReplyingAddress(leases)
	if protocol == unix.IPPROTO_TCP && replying == first {
		// A routing rule sends TCP replies back through this interface, so the default route need not be inspected.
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
	// Docker may reassign its addresses, so delivery to a Docker address normally requires a known bridge port. Make an
	// exception if the previous Spec already used the address: an earlier release saved no bridge port, and existing
	// connections must survive the upgrade.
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

// inspect finds the container that holds the leases, reads its default route, and chooses the delivery accordingly.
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

// chooseDelivery picks the interface on which a container receives forwarded packets of a protocol. attached lists the
// container's endpoints, and link is the interface that carries its default route. The function has no side effects.
//
// The replies must return by the interface at which the requests arrive. On Stellar's own interfaces a routing rule
// ensures that for TCP. It cannot do so for UDP, because a socket that listens at all addresses sends from the address
// of the default route. So the packets go to the interface with the default route, even if it is in no network of Stellar.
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
