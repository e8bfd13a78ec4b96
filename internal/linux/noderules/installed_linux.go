package noderules

import (
	"encoding/binary"
	"errors"
	"maps"
	"net"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/rules"
)

// Installed holds the previous agent's settings, as recovered from the kernel's nftables sets. A starting agent keeps
// these settings until it has read the cluster's state.
type Installed struct {
	// Node holds the settings that were read from the nftables sets. It is incomplete, because the agent can determine
	// the rest by inspecting the host. For example, Node.Docker contains only NoGuests and CustomBridges.
	Node
	DockerBridges []string                  // The names of the managed bridges.
	DockerAddrs   map[netip.Addr]netip.Addr // Docker's address for each lease.
}

// Installed recovers the node's settings from the kernel's nftables sets. It does not modify the sets.
func (w *Writer) Installed(h Host) (Installed, error) {
	own, err := w.section.Elements()
	if err != nil {
		return Installed{}, err
	}
	installed := Installed{DockerBridges: interfacesIn(own[bridgeSet]), DockerAddrs: addressPairsIn(own[toDockerMap]), Node: Node{
		Host:          h,
		Endpoints:     parseEndpoints(own, h),
		Agents:        parseAgents(own[agentSet]),
		NodeAddrs:     slices.SortedFunc(maps.Keys(addressPairsIn(own[nodeAddrSet])), netip.Addr.Compare),
		OtherClients:  slices.SortedFunc(maps.Keys(addressPairsIn(own[otherClientSet])), netip.Addr.Compare),
		TunnelTo:      parseTunnelTo(own[tunnelToSet]),
		TunnelFrom:    prefixesIn(own[tunnelFromSet]),
		Networks:      ParseNetworks(h.Range, own),
		Ingress:       parseIngress(own),
		Opened:        Opened{IPv4: interfacesIn(own[openedSet]), IPv6: interfacesIn(own[rules.IPv6Set(openedSet)])},
		DiscoveryPins: parseDiscoveryPins(own[discoveryPinSet]),
	}}
	restorePinOwners(installed.DiscoveryPins, own[pinOwnerSet])
	if closed, exists := own[noGuestSet]; exists {
		installed.Docker = &Docker{NoGuests: prefixesIn(closed), CustomBridges: interfacesIn(own[customBridgeSet])}
	}
	installed.RedirectDNS, err = w.keeper.HasChain(rules.IPv4, layout.Table, layout.DNSNAT)
	return installed, err
}

// ReadInstalled is like Writer.Installed, but needs no Writer. `namespace` is the file descriptor of a network
// namespace. Pass -1 to use the calling thread's namespace.
func ReadInstalled(namespace int, h Host) (Installed, error) {
	keeper := rules.New(namespace)
	defer keeper.Close()
	return NewWriter(keeper, nil).Installed(h)
}

// Discard deletes Stellar's nftables rules from a host, with one exception. If Stellar has enabled IP forwarding on
// some interfaces, the rules that keep the host from acting as a router remain. `opened` lists those interfaces.
func Discard(namespace int, opened Opened) error {
	keeper := rules.New(namespace)
	defer keeper.Close()
	err := errors.Join(keeper.Section(layout.PortsTable, nil, rules.IPv4, rules.Bridge).Remove(), keeper.Section(layout.BlockedTable, nil, rules.IPv6).Remove())
	if len(opened.IPv4) == 0 && !opened.hasIPv6() {
		return errors.Join(err, newSection(keeper, nil).Remove())
	}
	b := newBuilder(Node{Opened: opened})
	b.ip.filter(layout.Forward, rules.Forward, beforeIptables, b.restrictOpenedUplinks())
	tables := []rules.Table{b.ip.finish()}
	if opened.hasIPv6() {
		tables = append(tables, b.tableWithoutIPv6())
	}
	return errors.Join(err, newSection(keeper, nil).Sync(tables, b.elements))
}

// keysOfSize returns the sorted keys that have this many bytes.
func keysOfSize(elements map[string]string, size int) (keys [][]byte) {
	for _, key := range slices.Sorted(maps.Keys(elements)) {
		if len(key) == size {
			keys = append(keys, []byte(key))
		}
	}
	return keys
}

func addrAt(key []byte, offset int) netip.Addr { return netip.AddrFrom4([4]byte(key[offset:])) }

func nameAt(key []byte, offset int) string {
	return unix.ByteSliceToString(key[offset : offset+unix.IFNAMSIZ])
}

func interfacesIn(elements map[string]string) (names []string) {
	for _, key := range keysOfSize(elements, unix.IFNAMSIZ) {
		names = append(names, nameAt(key, 0))
	}
	return names
}

// addressPairsIn decodes a map from address to address. For a set of addresses, the values are zero.
func addressPairsIn(elements map[string]string) map[netip.Addr]netip.Addr {
	pairs := map[netip.Addr]netip.Addr{}
	for _, key := range keysOfSize(elements, net.IPv4len) {
		pairs[addrAt(key, 0)], _ = netip.AddrFromSlice([]byte(elements[string(key)]))
	}
	return pairs
}

func parseEndpoints(have rules.Elements, h Host) map[string]Endpoint {
	const macOffset, macSize, addrOffset = unix.IFNAMSIZ, 6, unix.IFNAMSIZ + 8
	endpoints := map[string]Endpoint{}
	for _, set := range []string{endpointSet, routedSet} {
		for _, key := range keysOfSize(have[set], addrOffset+net.IPv4len) {
			e := Endpoint{MAC: key[macOffset:][:macSize], Addr: addrAt(key, addrOffset), Routed: set == h.endpointSetFor(true)}
			_, e.Secondary = have[secondarySet][e.secondaryKey()]
			endpoints[nameAt(key, 0)] = e
		}
	}
	return endpoints
}

func parseAgents(elements map[string]string) (agents []netip.AddrPort) {
	for _, key := range keysOfSize(elements, 8) {
		agents = append(agents, netip.AddrPortFrom(addrAt(key, 0), binary.BigEndian.Uint16(key[4:])))
	}
	return agents
}

// parseTunnelTo decodes the subnets in a set whose keys were encoded by prefixKey.
func parseTunnelTo(elements map[string]string) (subnets []netip.Prefix) {
	for _, key := range keysOfSize(elements, 8) {
		subnets = append(subnets, span{key[:4], key[4:]}.prefix())
	}
	return slices.DeleteFunc(subnets, func(p netip.Prefix) bool { return !p.IsValid() })
}

func parseDiscoveryPins(elements map[string]string) (pins []DiscoveryPin) {
	const addrOffset, portOffset = unix.IFNAMSIZ, unix.IFNAMSIZ + net.IPv4len
	for _, key := range keysOfSize(elements, portOffset+unix.IFNAMSIZ) {
		pins = append(pins, DiscoveryPin{Client: nameAt(key, 0), Addr: addrAt(key, addrOffset), Port: nameAt(key, portOffset)})
	}
	return pins
}

// restorePinOwners sets each pin's Container from the elements of pinOwnerSet.
func restorePinOwners(pins []DiscoveryPin, elements map[string]string) {
	const ownerOffset = unix.IFNAMSIZ + net.IPv4len
	owners := map[string]string{}
	for _, key := range keysOfSize(elements, ownerOffset+unix.IFNAMSIZ) {
		owners[string(key[:ownerOffset])] = nameAt(key, ownerOffset)
	}
	for i, p := range pins {
		pins[i].Container = owners[rules.Key(rules.Name(p.Client), p.Addr.AsSlice())]
	}
}
