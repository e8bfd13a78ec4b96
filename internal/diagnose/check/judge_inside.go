package check

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/netsetup"
)

// insides judges what each container has of its network. What its program has chosen is
// left alone: a firewall of its own, or a VPN that takes all it sends.
func (j *judgement) insides() {
	for _, in := range j.f.Insides {
		mend := cause.FixEndpoint(in.Who)
		mac := in.Own.HardwareAddr.String()
		switch {
		case !slices.ContainsFunc(in.Addrs, func(a nlx.Addr) bool { return a.Prefix.Addr() == in.Address }):
			j.error(cause.ContainerAddress, in.Who, fmt.Sprintf("%s lacks its address %s", in.Who, in.Address), mend)
		case mac != in.MAC && in.MAC != "":
			j.error(cause.ContainerMAC, in.Who, fmt.Sprintf("%s of %s has the MAC address %s instead of %s, so the source filter drops its packets", in.Ifname, in.Who, mac, in.MAC), mend)
		case j.connected(in), j.wayOf(in, mend), j.gatewayOf(in, mend):
		default:
			j.multihomed(in, mend)
			j.defaultsOf(in, mend)
			if in.LacksResolver {
				j.warn(cause.ContainerDNS, in.Who, in.Who+" has no DNS server at 127.0.0.11: its nftables table `ip stellar` is missing", mend)
			}
		}
	}
}

// wayOf judges how the container sends to other nodes' containers.
func (j *judgement) wayOf(in Inside, mend string) (wrong bool) {
	switch w := in.Way; {
	case w == nil, w.Err != nil && len(in.Targets) > 0: // multihomed names the network
		return false
	case w.Err != nil:
		j.error(cause.ContainerRoute, in.Who, fmt.Sprintf("%s has no route to the cluster's network: %v", in.Who, w.Err), mend)
	case w.Index == in.Own.Index && !w.Via.IsValid():
		j.error(cause.ContainerRoute, in.Who, fmt.Sprintf("%s lacks the route to its network through the gateway %s", in.Who, j.f.gateway()), mend)
	case w.Index == in.Own.Index && w.Via != j.f.gateway():
		j.error(cause.ContainerRoute, in.Who, fmt.Sprintf("%s routes the cluster's network via %s instead of the gateway %s", in.Who, w.Via, j.f.gateway()), mend)
	default:
		return false
	}
	return true
}

// gatewayOf judges where the container sends what is for the gateway. Without a bridge
// nobody answers there: the entry is ours.
func (j *judgement) gatewayOf(in Inside, mend string) (wrong bool) {
	door, known := j.f.Link(j.f.door(guest{port: in.HostIfname}))
	if !known {
		return false
	}
	i := slices.IndexFunc(in.Neighbours, func(n netlink.Neigh) bool { return n.LinkIndex == in.Own.Index && nlx.IP(n.IP) == j.f.gateway() })
	switch {
	case i < 0 && j.f.Routed:
		j.error(cause.ContainerNeighbour, in.Who, fmt.Sprintf("%s lacks the static neighbour entry for its gateway %s", in.Who, j.f.gateway()), mend)
	case i >= 0 && in.Neighbours[i].State&unix.NUD_PERMANENT != 0 && in.Neighbours[i].HardwareAddr.String() != door.HardwareAddr.String():
		j.error(cause.ContainerNeighbour, in.Who, fmt.Sprintf("%s has a wrong static neighbour entry for its gateway %s: %s instead of %s", in.Who, j.f.gateway(), in.Neighbours[i].HardwareAddr, door.HardwareAddr),
			j.f.clearNeighbour(in, mend))
	default:
		return false
	}
	return true
}

// clearNeighbour is what mends a wrong entry: on a bridge the right one is asked for.
func (f Facts) clearNeighbour(in Inside, mend string) string {
	if f.Routed {
		return mend
	}
	return hint.AsRoot(fmt.Sprintf("nsenter -t %d -n ip neigh del %s dev %s", in.PID, f.Gateway, in.Ifname)).String()
}

// defaultsOf judges where the container sends what is for no network that it knows.
func (j *judgement) defaultsOf(in Inside, mend string) {
	var by []string
	for _, r := range in.Defaults() {
		if r.Metric == in.Defaults()[0].Metric {
			by = append(by, in.LinkName(r.Index))
		}
	}
	switch {
	case in.SkipDefault:
	case len(by) == 0 && in.Out:
		j.warn(cause.DefaultRoute, in.Who, fmt.Sprintf("%s has no default route: it reaches no address outside of its networks", in.Who), mend)
	case len(by) == 0:
		j.warn(cause.DefaultRoute, in.Who, fmt.Sprintf("%s has no default route: it reaches no address outside of its networks", in.Who),
			hint.AsRoot(fmt.Sprintf("nsenter --target %d --net ip route add default via %s dev %s", in.PID, j.f.gateway(), in.Ifname)).String())
	case len(by) == 1 && by[0] == in.Ifname && j.f.Routed && in.Defaults()[0].Via != netsetup.RoutedGateway: // no other neighbour answers
		j.error(cause.ContainerRoute, in.Who, fmt.Sprintf("the default route of %s does not lead through the gateway %s", in.Who, netsetup.RoutedGateway),
			hint.AsRoot(fmt.Sprintf("nsenter -t %d -n ip route replace default via %s dev %s onlink", in.PID, netsetup.RoutedGateway, in.Ifname)).String())
	case len(by) > 1:
		j.error(cause.DefaultRoute, in.Who, fmt.Sprintf("%s has %d default routes, through %s: replies may leave by the wrong interface", in.Who, len(by), strings.Join(by, " and ")),
			hint.AsRoot(fmt.Sprintf("nsenter --target %d --net ip route delete default dev %s", in.PID, in.Ifname)).String())
	}
}

// gateway is where this node's containers send what is not for their own subnet.
func (f Facts) gateway() netip.Addr {
	if f.Routed {
		return netsetup.RoutedGateway
	}
	return f.Gateway
}

// elsewhere is an address of the cluster's network that is on no link of this node's
// containers; the zero Addr if there is none.
func (f Facts) elsewhere() netip.Addr {
	switch {
	case !f.Subnet.IsValid() || f.Subnet.Bits() <= f.Network.Bits():
		return netip.Addr{}
	case !f.Subnet.Contains(f.Network.Addr()):
		return f.Network.Addr().Next()
	}
	// The subnet is the network's first: the next one begins after its last address.
	a := f.Subnet.Masked().Addr().As4()
	last := f.Subnet.Bits() - 1
	a[last/8] |= 0x80 >> (last % 8)
	return netip.AddrFrom4(a).Next()
}
