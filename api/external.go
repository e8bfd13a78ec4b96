package api

import "net/netip"

// ExternalHost is the target of an external service that is a program of its node's host.
const ExternalHost = "host"

// ExternalState says whether an external service answers. Its node finds out by connecting to the first port of each of
// the service's TCP ranges.
type ExternalState string

// The states of an ExternalService.
const (
	ExternalAnswering ExternalState = "answering" // At least one port accepts connections.
	ExternalRefusing  ExternalState = "refusing"  // No port accepts connections, and at least one refuses them.
	ExternalSilent    ExternalState = "silent"    // No port replies.
	ExternalUnknown   ExternalState = "unknown"   // The service was not probed, for example because it has only UDP ports.
	ExternalDetached  ExternalState = "detached"  // The service has no endpoint, so nothing reaches it.
)

// ExternalService is a device or a program of a host that is a member of a network.
type ExternalService struct {
	Name    string   `json:"name"`
	Node    string   `json:"node"`
	Local   bool     `json:"local,omitempty"` // The service is on the node that answered the request.
	Network string   `json:"network"`
	Target  string   `json:"target"` // an IPv4 address, or ExternalHost
	Ports   []string `json:"ports"`  // such as 80/tcp or 8000-8010/udp

	Address netip.Addr    `json:"address,omitzero"` // the service's lease in Network
	State   ExternalState `json:"state"`
	// Readiness is State in the terms that all services share. It is set only in a ServiceList. A service that has only
	// UDP ports is ready while it is attached.
	Readiness Readiness `json:"readiness,omitempty"`
	// Reason explains a State other than ExternalAnswering. For that state, it names the ports that do not answer.
	Reason string `json:"reason,omitempty"`
	// ForwardedPorts is filled as in ServiceInstance.
	ForwardedPorts []PortForward `json:"forwardedPorts"`
}

// ExternalServiceSpec asks a node to add an external service, or to replace the settings of the service with that name.
type ExternalServiceSpec struct {
	Name    string
	Target  string // an IPv4 address, or ExternalHost
	Network string
	Ports   []string // such as 80, 8000-8010 or 5683/udp
	DryRun  bool     // The node validates the request, and changes nothing.
}

// ExternalServiceChange is the result of adding an external service.
type ExternalServiceChange struct {
	ExternalService
	// Replaced holds the former settings, if the node had a service of that name.
	Replaced *ExternalService `json:"replaced,omitempty"`
	Warnings []string         `json:"warnings,omitempty"`
}
