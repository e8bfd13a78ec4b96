package portadmin

import (
	"context"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/egress"
	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/linux/portforward"
	"stellar.io/stellar/internal/network/forwards"
)

// These sample client addresses are the defaults for checking firewall rules. A query can supply its own address.
var (
	publicClient  = netip.MustParseAddr("198.51.100.77")
	privateClient = netip.MustParseAddr("192.168.77.77")
)

// listenerFirewall runs on the node that listens on a forwarded port. It reports a local firewall rule that drops
// clients' packets on their way to the target container or to that container's node.
func (in inspection) listenerFirewall(context.Context) cause.Finding {
	ports, listeners := forwards.Range(in.route.PortForward), in.Net.PortForwards().Spec.Listeners
	i := slices.IndexFunc(listeners, func(l portforward.Listener) bool { return l.Ports.Overlaps(ports.Port) })
	client, outside := in.outsideClient()
	if i < 0 || !outside {
		return cause.Finding{}
	}
	return in.firewallDrop(listeners[i].Destination, publish.ListenerLabel, client, client)
}

// targetFirewall runs on the target container's node. It reports a local firewall rule that drops clients' packets on
// their way from the listening node to the container.
func (in inspection) targetFirewall(context.Context) cause.Finding {
	client, outside := in.outsideClient()
	if !outside {
		return cause.Finding{}
	}
	return in.firewallDrop(in.route.Target.Destination, publish.TargetLabel, client, in.listener.Transit)
}

// outsideClient returns the source address for simulating an external client's packet against the firewall rules. It
// uses the address from the query, or else a sample address.
//
// The second result is false if there is no external IPv4 client to simulate. For example, the port may listen only on
// loopback. Or the queried client may be inside the cluster, in which case source NAT replaces its address.
func (in inspection) outsideClient() (client netip.Addr, outside bool) {
	switch client := in.query.Client; {
	case in.route.Address.IsLoopback():
		return netip.Addr{}, false
	case client.IsValid():
		return client, client.Is4() && !client.IsLoopback() && !in.isInsideCluster(client)
	case in.route.Private:
		return listedClient(in.route.AllowFrom, privateClient)
	}
	return listedClient(in.route.AllowFrom, publicClient)
}

// firewallDrop reports the first local firewall rule that is certain to drop a client's new connection.
// It simulates the connection's first packet after DNAT. That packet arrives from previousHop and is addressed to d.
func (in inspection) firewallDrop(d portforward.Destination, label int, client, previousHop netip.Addr) cause.Finding {
	arrival, arrivalErr := egress.HostRoute(previousHop)
	departure, departureErr := egress.HostRoute(d.Addr)
	if arrivalErr != nil || departureErr != nil { // `stellar check` reports missing routes
		return cause.Finding{}
	}
	packet := firewall.Packet{
		In: arrival.Link, Out: departure.Link, Src: client, Dst: d.Addr,
		Groups:   map[string]uint32{arrival.Link: arrival.Group, departure.Link: departure.Group},
		Cluster:  append(slices.Clone(in.Net.PortForwards().Host.Cluster), departure.Prefix),
		Protocol: d.Ports.ProtocolName(), Port: d.Ports.Container, Published: true, Label: label, Tunnel: in.Net.PortForwards().Host.Tunnel.Link,
		HostPorts: firewall.PortRange{First: d.Ports.HostPort, Last: d.Ports.HostPort + uint16(d.Ports.Count) - 1},
	}
	for _, drop := range in.firewall().Judge(firewall.Hook{Family: "ip", Name: "forward"}, packet) {
		if drop.Certain {
			found := finding(cause.PortDropped, "on node "+in.node+": "+drop.Fix.Text, "%s on node %s drops the clients' packets: %s", drop.Where, in.node, drop.Rule)
			found.Subject, found.Caveat = drop.Where, drop.Fix.Caveat
			return found
		}
	}
	return cause.Finding{}
}
