package external

import (
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/base/input"
	"stellar.io/stellar/internal/linux/dnsrelay"
	"stellar.io/stellar/internal/linux/natns"
)

const dnsPort = 53

// View is a snapshot of what decides whether a node may have a service.
type View struct {
	Networks []Network
	Ranges   []netip.Prefix // the cluster's ranges
	// Peers maps the addresses at which this node would reach other nodes to their names.
	Peers map[netip.Addr]string
	// AgentPorts are the ports of the host that the agent uses.
	AgentPorts Ports
	// Removed is set if the node is no longer a member, and says why.
	Removed error
}

// Network is a network as this node has it.
type Network struct {
	Name     string
	Subnet   netip.Prefix // zero if the node has no subnet in the network
	Gateway  netip.Addr   // the host's address for the network's containers
	Internal bool
}

func (v View) network(name string) (Network, bool) {
	i := slices.IndexFunc(v.Networks, func(n Network) bool { return n.Name == name })
	if i < 0 {
		return Network{}, false
	}
	return v.Networks[i], true
}

// destination returns the address to which a service's namespace translates. For the host, that is the network's
// gateway: the host sends to a lease from that address, so the UDP replies of a program at 0.0.0.0 match their requests.
func (v View) destination(s Service) netip.Addr {
	if !s.OnHost() {
		return s.Device
	}
	n, _ := v.network(s.Network)
	return n.Gateway
}

// admitNew returns why a service cannot be added, or nil.
//
// Only a new service is refused for a peer's address. An existing service keeps working if its device joins the cluster.
func (v View) admitNew(s Service) error {
	if err := v.admit(s); err != nil {
		return err
	}
	if node, isPeer := v.Peers[s.Device]; isPeer {
		device := s.Device
		s.Device = netip.Addr{}
		return api.Errorf(api.CodeInvalid, "%s is an address of node %s", device, node).WithHint(hint.Run(s.AddCommand()).On("node " + node).String())
	}
	return nil
}

// admit returns why a service's ports must stay closed, or nil. The answer can change with the networks, the host's
// addresses and the agent's configuration.
func (v View) admit(s Service) error {
	if v.Removed != nil {
		return api.Errorf(api.CodeConflict, "%w", v.Removed)
	}
	if err := v.admitNetwork(s.Network); err != nil {
		return err
	}
	if s.OnHost() {
		return v.admitHostPorts(s.Ports)
	}
	return v.admitDevice(s)
}

func (v View) admitNetwork(name string) error {
	n, exists := v.network(name)
	if !exists {
		var names []string
		for _, n := range v.Networks {
			names = append(names, n.Name)
		}
		return api.Errorf(api.CodeNotFound, "no network %s", input.Quote(name)).WithHint(input.Suggest(name, names, "`stellar network ls` lists the networks"))
	}
	if n.Internal {
		return api.Errorf(api.CodeConflict, "network %s is internal, so it reaches nothing outside the cluster", name).
			WithHint("choose a network that is not internal; `stellar network ls` lists the networks")
	}
	return nil
}

// ReservesHostPorts reports whether every node refuses these ports for a program of its host.
func ReservesHostPorts(ports Ports) bool { return View{}.admitHostPorts(ports) != nil }

// admitHostPorts keeps the agent and Stellar's DNS server out of reach. The DNS server would answer every client of the
// service as it answers a local container.
func (v View) admitHostPorts(ports Ports) error {
	const fix = "list only the ports of your program"
	for _, protocol := range []uint8{unix.IPPROTO_TCP, unix.IPPROTO_UDP} {
		for _, port := range []uint16{dnsPort, dnsrelay.Port} {
			if ports.Contains(protocol, port) {
				return api.Errorf(api.CodeInvalid, "port %s of the host leads to Stellar's DNS server", PortRange{protocol, port, port}).
					WithHint(fix + "; a DNS server must run in a container, or listen at another port")
			}
		}
	}
	for _, own := range v.AgentPorts {
		if ports.Contains(own.Protocol, own.First) {
			return api.Errorf(api.CodeInvalid, "port %s of the host belongs to Stellar's agent", own).WithHint(fix)
		}
	}
	return nil
}

func (v View) admitDevice(s Service) error {
	for _, r := range v.Ranges {
		if r.Contains(s.Device) {
			return api.Errorf(api.CodeInvalid, "%s is in the cluster's range %s", s.Device, r).
				WithHint("containers reach each other by name; `stellar network allow FROM TO` opens another network")
		}
	}
	place, bridge, err := natns.Locate(s.Device)
	if err != nil {
		return fmt.Errorf("%w: %w", errUnlocated, err)
	}
	switch place {
	case natns.Host:
		device := s.Device
		s.Device = netip.Addr{}
		return api.Errorf(api.CodeInvalid, "%s is an address of this machine", device).WithHint(s.AddCommand())
	case natns.Broadcast:
		return api.Errorf(api.CodeInvalid, "%s is a broadcast address", s.Device)
	case natns.DockerBridge:
		return api.Errorf(api.CodeInvalid, "%s is in the subnet of Docker's bridge %s, where another container can get it", s.Device, bridge).
			WithHint("connect the container's network: `stellar docker connect NETWORK`")
	default:
		return nil
	}
}
