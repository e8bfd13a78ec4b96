package netsetup

import (
	"net"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/ipam"
)

// dockerAliasMark is the first word of the alias that marks a Docker bridge port as an endpoint. The format is:
//
//	stellar1-docker <Docker's address> <default|side> <the alias of an endpoint>
const dockerAliasMark = "stellar1-docker"

// dockerBridge is a local Docker bridge whose containers belong to a named Stellar network.
type dockerBridge struct {
	name    string
	index   int
	network localNetwork
}

// gateway is the host's address on the bridge.
func (b dockerBridge) gateway() netip.Addr {
	_, half := dockerstate.Halves(b.network.Subnet)
	return half.Addr()
}

// dockerPort is an endpoint on a dockerBridge. Docker owns the link, and Stellar stores its own state only in the alias
// of the host-side interface.
type dockerPort struct {
	Endpoint
	bridge int  // the bridge's index, or 0 if the bridge no longer belongs to a network
	side   bool // the container's default route does not lead to this bridge

	guest      guestLink
	mtu        int
	gatewayMAC net.HardwareAddr // the bridge's MAC address
}

// encodeDockerAlias builds the interface alias that marks a Docker container's host-side veth as an endpoint. It
// extends the usual alias with the container's Docker address and with dockerPort.side. See dockerAliasMark for the
// format.
func encodeDockerAlias(m mark, docker netip.Addr, side bool) (string, error) {
	alias, err := encodeAlias(m)
	route := "default"
	if side {
		route = "side"
	}
	return strings.Join([]string{dockerAliasMark, docker.String(), route, alias}, " "), err
}

// dockerPortOf decodes the endpoint stored in the alias of a host-side interface. It returns false if the link is not a
// Docker endpoint.
func dockerPortOf(l nlx.Link) (_ dockerPort, ok bool) {
	f := strings.SplitN(l.Alias, " ", 4)
	if len(f) != 4 || f[0] != dockerAliasMark {
		return dockerPort{}, false
	}
	docker, err := netip.ParseAddr(f[1])
	m, ok := parseAlias(f[3])
	return dockerPort{side: f[2] == "side", guest: guestLink{l.NetNsID, l.ParentIndex}, mtu: l.MTU, Endpoint: Endpoint{
		Owner: m.owner, Node: m.node, Addr: m.addr, DockerAddr: docker, HostIfname: l.Name, HostIndex: l.Index, Up: l.Up(), Apart: true,
	}}, ok && err == nil && docker.Is4()
}

// dockerState is an immutable snapshot of the host's Docker bridges and their ports.
type dockerState struct {
	// all lists all of Docker's bridges, and other bridges with a name like Docker's.
	all        []bridgeID
	lookalikes []string       // see noderules.Node.Lookalikes
	bridges    []dockerBridge // the bridges that belong to Stellar networks
	// orphans lists the managed bridges whose address matches no network, because the network was removed or this node has left it.
	orphans []string
	ports   []dockerPort
}

// observeDocker finds Docker's bridges and our endpoints among the host's links. It is pure. custom is the last known
// result of dockerState.customBridges.
func observeDocker(links []nlx.Link, addrs []nlx.Addr, networks *networkList, custom []string) *dockerState {
	s, macs := &dockerState{all: findDockerBridges(links, custom), lookalikes: findLookalikes(links)}, map[int]net.HardwareAddr{}
	for _, l := range links {
		if !isBridge(l) || !dockerstate.IsBridgeName(l.Name) {
			continue
		}
		if b, ok := managedBridgeOf(l, addrs, networks); ok {
			s.bridges, macs[b.index] = append(s.bridges, b), l.HardwareAddr
		} else {
			s.orphans = append(s.orphans, l.Name)
		}
	}
	for _, l := range links {
		p, ok := dockerPortOf(l)
		if !ok {
			continue
		}
		if b, found := s.bridge(p.Owner.Interface); found && b.index == l.MasterIndex && b.network.Subnet.Contains(p.Addr) {
			p.bridge, p.gatewayMAC = b.index, macs[b.index]
		}
		s.ports = append(s.ports, p)
	}
	return s
}

// managedBridgeOf matches a bridge to a Stellar network by the bridge's IP address. The address must be the one
// reserved for Docker's gateway in one of this node's subnets. If no network matches, it returns false.
func managedBridgeOf(l nlx.Link, addrs []nlx.Addr, networks *networkList) (dockerBridge, bool) {
	for _, a := range addrs {
		b := dockerBridge{l.Name, l.Index, networks.of(a.Prefix.Addr())}
		allowsDocker := b.network.halvable() && !b.network.NoDocker
		if a.Index == l.Index && allowsDocker && a.Prefix == netip.PrefixFrom(b.gateway(), b.network.Prefix.Bits()) {
			return b, true
		}
	}
	return dockerBridge{}, false
}

// halvable reports whether this node's subnet can be split into a half for leases and a half for Docker's addresses.
func (w localNetwork) halvable() bool {
	return w.named && w.Subnet.IsValid() && w.Subnet.Bits() <= dockerstate.MaxSubnetBits
}

func (s *dockerState) bridge(name string) (dockerBridge, bool) {
	if i := slices.IndexFunc(s.bridges, func(b dockerBridge) bool { return b.name == name }); i >= 0 {
		return s.bridges[i], true
	}
	return dockerBridge{}, false
}

func (s *dockerState) port(o ipam.Owner) (dockerPort, bool) {
	if i := slices.IndexFunc(s.ports, func(p dockerPort) bool { return p.Owner == o }); i >= 0 {
		return s.ports[i], true
	}
	return dockerPort{}, false
}

// hasLink reports whether a link is one of the bridges or ports.
func (s *dockerState) hasLink(index int) bool {
	return slices.ContainsFunc(s.bridges, func(b dockerBridge) bool { return b.index == index }) ||
		slices.ContainsFunc(s.ports, func(p dockerPort) bool { return p.HostIndex == index })
}

// sameBridges reports whether s and o contain the same bridges, assigned to the same networks, and the same lookalikes.
func (s *dockerState) sameBridges(o *dockerState) bool {
	return slices.Equal(s.bridges, o.bridges) && slices.Equal(s.orphans, o.orphans) && slices.Equal(s.lookalikes, o.lookalikes)
}

// withoutDockerHalves removes Docker's address ranges from subnets, in place. A subnet with a Docker bridge is split in
// two: Stellar assigns the lower half, and Docker assigns the upper half.
//
// The caller installs an "unreachable" route for each result. If that route covered Docker's half, it would override
// Docker's less specific route to the bridge. Relying on Docker's route also means that a recreated bridge works while
// the agent is stopped.
func (s *dockerState) withoutDockerHalves(subnets []netip.Prefix) []netip.Prefix {
	for i, subnet := range subnets {
		if slices.ContainsFunc(s.bridges, func(b dockerBridge) bool { return b.network.Subnet == subnet }) {
			subnets[i], _ = dockerstate.Halves(subnet)
		}
	}
	return subnets
}

// dockerHalves returns the upper half of each subnet that has a Docker bridge. Docker assigns its addresses from that
// half.
func (s *dockerState) dockerHalves() (halves []netip.Prefix) {
	for _, b := range s.bridges {
		_, half := dockerstate.Halves(b.network.Subnet)
		halves = append(halves, half)
	}
	return halves
}
