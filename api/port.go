package api

import (
	"net/netip"
	"strconv"

	"stellar.io/stellar/ipam"
)

// PortForward forwards a port or a port range of one node to a container on any node. It serves only IPv4 clients.
type PortForward struct {
	Node string `json:"node"` // the node that listens
	PublishedPort
	Network string `json:"network"`
	Target  string `json:"target"` // the target's DNS name in Network
	// AllowFrom lists the clients outside the cluster that may connect. It is empty if the port has no allow-list.
	AllowFrom ipam.AllowFrom `json:"allowFrom,omitempty"`
	// PinnedTo describes the only target to which the port may lead, besides that target's replicas, such as "service web
	// of project shop on node home". It is empty if the port has no recorded target, and is then closed.
	PinnedTo string `json:"pinnedTo,omitempty"`
	// Pin is the target that PinnedTo describes.
	Pin ipam.NameOwner `json:"pin,omitzero"`
	// Masquerade is true if the port may hide its clients' addresses from the target.
	Masquerade bool `json:"masquerade,omitempty"`
	// HidesClients is true if the target can only see a private address in place of each client's. Without Masquerade,
	// only a private or a loopback port is open to such a target.
	HidesClients bool `json:"hidesClients,omitempty"`
	// TargetNode, Container and Address identify the container that currently receives the traffic. They are zero if
	// there is no such container.
	TargetNode string     `json:"targetNode"`
	Container  string     `json:"container"` // NAMESPACE/CONTAINER
	Address    netip.Addr `json:"address"`
	Path       string     `json:"path"` // "direct" or "tunnel", or empty if the container is on Node
	// Problem explains why the port does not answer. It is nil if no problem is known.
	Problem *CheckFinding `json:"problem,omitempty"`
	// Warning is set when a port is added or removed, and the result may differ from what the user expects. For example,
	// the port stays open for the other protocol.
	Warning *CheckFinding `json:"warning,omitempty"`
}

// Listen returns the listening port in the syntax of PortForwardSpec.Port.
func (f PortForward) Listen() string {
	at := ""
	if f.HostAddress.IsValid() {
		at = f.HostAddress.String() + ":"
	} else if f.Reach == "private" {
		at = "private:"
	}
	return at + portSpan(f.HostPort, f.Count) + "/" + f.Protocol
}

// Destination returns the target and its port in the syntax of PortForwardSpec.Target.
func (f PortForward) Destination() string { return f.Target + ":" + portSpan(f.ContainerPort, f.Count) }

func portSpan(first, count int) string {
	if count > 1 {
		return strconv.Itoa(first) + "-" + strconv.Itoa(first+count-1)
	}
	return strconv.Itoa(first)
}

// PortForwardSpec describes a port forward to create.
type PortForwardSpec struct {
	Node    string // defaults to the node that receives the request
	Port    string // [ADDRESS:|private:]PORT[-PORT][/udp]
	Target  string // NAME[:PORT[-PORT]][/udp]; the port defaults to the listening port
	Network string // may be empty if the target's name exists in only one network
	DryRun  bool   // validate the request without applying it
	// AllowFrom replaces the port's allow-list. ipam.AllowAny removes the list, and "" keeps it.
	AllowFrom ipam.AllowFrom
	// Pin chooses the port's target: NODE, NODE/PROJECT or NODE/NAME. The target of an existing port may be in another
	// network. If Pin is "", an existing port keeps its target, and a new port takes the only running target of its name.
	Pin string
	// Masquerade says whether the port may hide its clients' addresses from the target. If it is nil, a port that keeps
	// its target keeps its value, and any other port may not hide them.
	Masquerade *bool
}

// PortForwardQuery selects the checks to run when listing forwarded ports.
type PortForwardQuery struct {
	// Probe tests whether each TCP port is reachable. The probe never completes the TCP handshake, so the program
	// behind the port sees no connection.
	Probe bool
	// Client is an optional client address. A port that would refuse this client is reported with a Problem.
	Client netip.Addr
	// Index makes the node wait until its kernel rules reflect the Raft log up to this index.
	Index uint64
}
