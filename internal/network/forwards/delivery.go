package forwards

import (
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/linux/egress"
	"stellar.io/stellar/internal/linux/portforward"
	"stellar.io/stellar/netsetup"
)

var errNotAttached = errors.New("the agent knows no interface of the container")

// deliveries determines how this node delivers forwarded packets to its own containers. The Keeper creates a new value
// for each reconciliation round.
type deliveries struct {
	net       *netsetup.Network
	endpoints func() []directory.Endpoint
	last      portforward.Spec
	// links holds the result of defaultLink by process ID, so that all ports of a container share one inspection.
	links map[int]func() (egress.Link, error)
	// incomplete is set if a container could not be inspected, for example just after the agent has started. The Keeper
	// then retries the reconciliation.
	incomplete bool
}

func newDeliveries(src Sources, last portforward.Spec) *deliveries {
	return &deliveries{net: src.Net, endpoints: sync.OnceValue(src.Endpoints), last: last, links: map[int]func() (egress.Link, error){}}
}

// The method "to" implements Planner.Delivery. It chooses the address and interface on which a local container receives
// forwarded packets. The container is identified by its Stellar addresses (leases).
func (d *deliveries) to(leases []netip.Addr, protocol uint8) portforward.Delivery {
	first, replying := leases[0], d.net.ReplyingAddress(leases)
	if protocol == unix.IPPROTO_TCP && replying == first {
		// Stellar created the container's first interface, and added a routing rule that sends TCP replies back through
		// it. The container's default route is therefore irrelevant, and need not be inspected.
		return portforward.Delivery{Addr: first, Lease: first}
	}
	delivery, err := d.inspect(leases, protocol)
	if err == nil {
		delivery.Lease = first
		return delivery
	}
	d.incomplete = true
	if kept, ok := d.last.DeliveryTo(first, protocol); ok {
		// The inspection failed. Keep the previous choice, so that existing connections survive.
		return kept
	}
	// As a last resort, forward to the address from which the container replies. That is always safe for a Stellar
	// address.
	//
	// A Docker address is risky, because Docker may give it to another container. Normally the packets are restricted
	// to the container's bridge port to guard against that, but the port is unknown here. So use a Docker address only
	// if traffic is already being forwarded to it. This keeps connections alive after an upgrade from a release that
	// saved no bridge ports.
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
	var attached []directory.Endpoint
	for _, lease := range leases {
		if i := slices.IndexFunc(all, func(e directory.Endpoint) bool { return e.Address == lease }); i >= 0 {
			attached = append(attached, all[i])
		}
	}
	if len(attached) == 0 {
		return portforward.Delivery{}, errNotAttached
	}
	// A PID of 0 means "no task" only after the agent has inspected the container. Its namespace was given as a path.
	if e := attached[0]; e.PID == 0 && e.NamesKnown && !e.DockerAddress.IsValid() {
		return deliveryBy(attached[0]), nil
	}
	pid := attached[0].PID
	if d.links[pid] == nil {
		d.links[pid] = sync.OnceValues(func() (egress.Link, error) { return d.defaultLink(pid) })
	}
	link, err := d.links[pid]()
	if err != nil {
		return portforward.Delivery{}, err
	}
	return chooseDelivery(attached, link, protocol), nil
}

// defaultLink returns the interface that has the default route of a container's process. The result names no bridge if
// Docker's nftables rules would drop forwarded packets there.
func (d *deliveries) defaultLink(pid int) (egress.Link, error) {
	namespace, err := d.net.OpenPID(pid, time.Time{})
	if err != nil {
		return egress.Link{}, err
	}
	defer namespace.Close()
	link, err := egress.ContainerLink(namespace.FD())
	if err != nil || link.Bridge == "" {
		return link, err
	}
	closed, err := egress.DockerUsesNftables()
	if closed {
		link.Bridge = ""
	}
	return link, err
}

// chooseDelivery picks the interface on which a container receives forwarded packets. The goal is that replies leave
// through the same interface. chooseDelivery has no side effects.
//
// Parameters:
//   - attached: the container's interfaces in Stellar networks.
//   - link: the interface with the container's default route.
func chooseDelivery(attached []directory.Endpoint, link egress.Link, protocol uint8) portforward.Delivery {
	withDefaultRoute := slices.IndexFunc(attached, func(e directory.Endpoint) bool { return e.HostIfname == link.HostIfname })
	withRoutingRule := slices.IndexFunc(attached, func(e directory.Endpoint) bool { return !e.DockerAddress.IsValid() })
	switch {
	case withDefaultRoute >= 0:
		return deliveryBy(attached[withDefaultRoute])
	case withRoutingRule >= 0 && protocol == unix.IPPROTO_TCP:
		// When Stellar creates an interface, it adds a routing rule that sends replies back through that interface.
		// This case is limited to TCP, because the rule matches on the source address. A UDP socket bound to 0.0.0.0
		// takes its source address from the default route, so its replies would miss the rule.
		return deliveryBy(attached[withRoutingRule])
	case link.Bridge != "":
		return portforward.Delivery{Addr: link.Addr, Bridge: link.Bridge, BridgePort: link.HostIfname}
	}
	delivery := deliveryBy(attached[0])
	delivery.Masquerade = true
	return delivery
}

// deliveryBy returns a Delivery that sends forwarded packets to the container interface e.
func deliveryBy(e directory.Endpoint) portforward.Delivery {
	if e.DockerAddress.IsValid() {
		return portforward.Delivery{Addr: e.DockerAddress, Bridge: e.Owner.Interface, BridgePort: e.HostIfname}
	}
	return portforward.Delivery{Addr: e.Address}
}
