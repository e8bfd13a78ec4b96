package api

import (
	"net/netip"
	"strconv"
)

// PortForward is a port of one node, or a range, that leads to a container on any node. It serves IPv4 clients.
type PortForward struct {
	Node string `json:"node"` // that listens
	PublishedPort
	Network string `json:"network"`
	Target  string `json:"target"` // a name in Network
	// TargetNode, Container and Address say where the port leads at present. They are zero if it leads nowhere.
	TargetNode string     `json:"targetNode"`
	Container  string     `json:"container"` // NAMESPACE/CONTAINER
	Address    netip.Addr `json:"address"`
	Path       string     `json:"path"` // direct or tunnel; "": the container is on Node
	// Problem is why the port does not answer; nil: nothing is known against it.
	Problem *CheckFinding `json:"problem,omitempty"`
}

// Listen returns the node's port as PortForwardSpec.Port takes it.
func (f PortForward) Listen() string {
	at := ""
	if f.HostAddress.IsValid() {
		at = f.HostAddress.String() + ":"
	} else if f.Reach == "private" {
		at = "private:"
	}
	return at + portSpan(f.HostPort, f.Count) + "/" + f.Protocol
}

// Destination returns the target and its port as PortForwardSpec.Target takes them.
func (f PortForward) Destination() string { return f.Target + ":" + portSpan(f.ContainerPort, f.Count) }

func portSpan(first, count int) string {
	if count > 1 {
		return strconv.Itoa(first) + "-" + strconv.Itoa(first+count-1)
	}
	return strconv.Itoa(first)
}

// PortForwardSpec asks for a PortForward.
type PortForwardSpec struct {
	Node    string // "": the node that is asked
	Port    string // [ADDRESS:|private:]PORT[-PORT][/udp]
	Target  string // NAME[:PORT[-PORT]][/udp]; without a port, the same as Port
	Network string // "": the only one that has the name
	DryRun  bool   // only check whether it would be accepted
}

// PortForwardQuery says how closely forwarded ports are inspected.
type PortForwardQuery struct {
	// Probe opens a TCP connection to each port, which the target's program does not see.
	Probe bool
	// Client gives a Problem to the ports that do not admit this address.
	Client netip.Addr
	// Index has the node wait until its kernel follows the log up to there.
	Index uint64
}
