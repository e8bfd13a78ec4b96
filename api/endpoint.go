package api

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"
	"time"
)

// States of an endpoint. A backend may report others while it works.
const (
	// StatePending: seen, not looked at yet.
	StatePending = "pending"
	// StateBound: has an address, and no task that could carry it.
	StateBound = "bound"
	// StateAttached: the interface is up and the lease committed.
	StateAttached = "attached"
	// StateProvisional: the interface is up, the cluster has not committed the lease yet.
	StateProvisional = "provisional"
	// StateShared: served by the endpoint of another container in the same namespace.
	StateShared = "shared"
	// StateRetrying: an attempt failed; Reason says why.
	StateRetrying = "retrying"
	// StateRejected: never attached as the container is; Reason says why.
	StateRejected = "rejected"
)

// EndpointRef names an endpoint. Namespace may be empty when one namespace only
// has the container. Ifname or Network selects one of a container's endpoints; without
// them it is the first, or for a detach all.
type EndpointRef struct {
	Namespace string
	Container string
	Ifname    string
	Network   string
}

// SilentNode is a node that did not answer when all were asked.
type SilentNode struct {
	Node  string `json:"node"`
	Error string `json:"error"`
}

// ParseEndpointRef reads CONTAINER or NAMESPACE/CONTAINER.
func ParseEndpointRef(s string) EndpointRef {
	if ns, id, ok := strings.Cut(s, "/"); ok {
		return EndpointRef{Namespace: ns, Container: id}
	}
	return EndpointRef{Container: s}
}

func (r EndpointRef) String() string {
	if r.Namespace == "" {
		return r.Container
	}
	return r.Namespace + "/" + r.Container
}

// Endpoint is a container of this node in one network that it asked for.
type Endpoint struct {
	Namespace  string     `json:"namespace"`
	Container  string     `json:"container"`
	Network    string     `json:"network"`
	Address    netip.Addr `json:"address"` // zero: none
	MAC        string     `json:"mac"`
	Node       string     `json:"node"`
	Ifname     string     `json:"ifname"`
	HostIfname string     `json:"hostIfname"`
	State      string     `json:"state"`
	// Ready is the grade: sync, held, early, late or adopted; empty before the attach.
	Ready string `json:"ready"`
	// Source is where the wish came from: label, annotation, cni, manual or docker.
	Source string    `json:"source"`
	Reason string    `json:"reason"`
	Since  time.Time `json:"since"` // when State was reached
	// Name is what nerdctl calls the container; empty: it has no name besides its id.
	Name string `json:"name"`
	// DNSName is what others reach the container by, in full; empty: nothing.
	DNSName string `json:"dnsName"`
	// Ports are those of the host that lead to the container now.
	Ports []PublishedPort `json:"ports"`
	// IPv6Address is set only where the interface has it. IPv6Reason says why it has none although
	// IPv6 is on.
	IPv6Address netip.Addr `json:"ipv6Address,omitzero"`
	IPv6Reason  string     `json:"ipv6Reason,omitempty"`
	// DockerAddress is set for a container that uses Docker's interface, and is the address that it has there. Both addresses
	// lead to it from every machine, but Docker may pick another at its next start.
	DockerAddress netip.Addr `json:"dockerAddress,omitzero"`
}

// PublishedPort is one port of the host, or several that follow each other.
type PublishedPort struct {
	Protocol      string     `json:"protocol"`    // tcp or udp
	HostAddress   netip.Addr `json:"hostAddress"` // zero: all of the host's
	HostPort      int        `json:"hostPort"`    // the first
	ContainerPort int        `json:"containerPort"`
	Count         int        `json:"count"`
	Reach         string     `json:"reach"`          // who can reach it: anyone, private or host
	IPv6          bool       `json:"ipv6,omitempty"` // it is open to IPv6 clients
}

// String is the port as users write it, and who can reach it.
func (p PublishedPort) String() string {
	host := ""
	if p.HostAddress.Is6() {
		host = "[" + p.HostAddress.String() + "]:"
	} else if p.HostAddress.IsValid() {
		host = p.HostAddress.String() + ":"
	}
	return fmt.Sprintf("%s%s:%s/%s (%s)", host, portSpan(p.HostPort, p.Count), portSpan(p.ContainerPort, p.Count), p.Protocol, p.Reach)
}

// Ref returns the full name of e.
func (e Endpoint) Ref() EndpointRef {
	return EndpointRef{Namespace: e.Namespace, Container: e.Container, Ifname: e.Ifname}
}

// Title is Ref with the name that people know the container by.
func (e Endpoint) Title() string {
	if e.Name == "" || e.Name == e.Container {
		return e.Ref().String()
	}
	return e.Ref().String() + " (" + e.Name + ")"
}

// Up reports whether the container has its network.
func (e Endpoint) Up() bool {
	return e.State == StateAttached || e.State == StateProvisional || e.State == StateShared
}

// EndpointDetail is all that is known of one endpoint. Zero values mean unknown
// or none.
type EndpointDetail struct {
	Endpoint
	Created      time.Time    `json:"created,omitzero"` // when containerd created the container
	PID          int          `json:"pid,omitempty"`
	NetNS        uint64       `json:"netns,omitempty"` // inode
	Subnet       netip.Prefix `json:"subnet,omitzero"`
	Gateway      netip.Addr   `json:"gateway,omitzero"`
	DefaultRoute bool         `json:"defaultRoute"`
	MTU          int          `json:"mtu,omitempty"`
	Hostname     string       `json:"hostname,omitempty"`
	Static       bool         `json:"static"` // the address was asked for
	Strict       bool         `json:"strict"`
	Provisional  bool         `json:"provisional"`
	LeaseState   string       `json:"leaseState,omitempty"`
	Warnings     []string     `json:"warnings,omitempty"`
	// Phases says how long each phase of the last attach took, in order.
	Phases []Phase `json:"phases,omitempty"`
	// ResolvConf says whose /etc/resolv.conf it has: "stellar", "own" (by its user's choice) or
	// "failed". ResolvConfReason says why that is not Stellar's.
	ResolvConf       string `json:"resolvConf,omitempty"`
	ResolvConfReason string `json:"resolvConfReason,omitempty"`
}

// Phase is one step of an attach.
type Phase struct {
	Name     string
	Duration time.Duration
}

// MarshalJSON writes {"name": …, "ms": …}, milliseconds with microsecond precision.
func (p Phase) MarshalJSON() ([]byte, error) {
	return json.Marshal(struct {
		Name string  `json:"name"`
		MS   float64 `json:"ms"`
	}{p.Name, float64(p.Duration.Microseconds()) / 1000})
}

// Repair is the answer to repairing one endpoint.
type Repair struct {
	Endpoint Endpoint `json:"endpoint"`
	// Repaired says what had to be done; empty when all was right.
	Repaired []string `json:"repaired"`
}
