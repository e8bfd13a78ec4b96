package api

import "time"

// ServiceState is the state of a ServiceInstance.
type ServiceState string

// The states of a ServiceInstance.
const (
	ServiceCreated    ServiceState = "created" // The container has never started.
	ServiceRunning    ServiceState = "running"
	ServicePaused     ServiceState = "paused"
	ServiceRestarting ServiceState = "restarting" // The program has exited, and a restart policy starts it again.
	ServiceCompleted  ServiceState = "completed"  // The program has exited by itself with code 0.
	ServiceStopped    ServiceState = "stopped"    // A user has stopped the container.
	ServiceCrashed    ServiceState = "crashed"    // The program has exited with another code than 0, or could not start.
	ServiceAbsent     ServiceState = "absent"     // The service is recorded for the node, and has no container there.
	ServiceUnknown    ServiceState = "unknown"    // The node or its engine does not report the container.
)

// ServiceHealth is the result of a running container's health check. It is empty if no health check runs.
type ServiceHealth string

// The results of a health check.
const (
	HealthStarting  ServiceHealth = "starting"
	HealthHealthy   ServiceHealth = "healthy"
	HealthUnhealthy ServiceHealth = "unhealthy"
)

// ServiceCopy marks a container whose service is not recorded for the container's node.
// It is empty if the service is recorded for that node, or for no node.
type ServiceCopy string

// The kinds of copies.
const (
	CopyReplica ServiceCopy = "replica" // The copy has no writable mount, and shares the service's clients.
	CopyStray   ServiceCopy = "stray"   // The copy has a writable mount. No name and no forwarded port leads to it.
)

// ServiceInstance is one container of a compose service. A service without a known container on its node has one
// instance without a Container, in the state ServiceAbsent or ServiceUnknown.
type ServiceInstance struct {
	Project string `json:"project"`
	Service string `json:"service"`
	Node    string `json:"node"`
	Local   bool   `json:"local,omitempty"` // Node is the node that was asked.

	Name      string `json:"name"`      // the container's name
	Namespace string `json:"namespace"` // in containerd; moby for Docker
	Container string `json:"container"` // the container's ID

	State    ServiceState  `json:"state"`
	Health   ServiceHealth `json:"health"`
	ExitCode int           `json:"exitCode"`         // of the last run; 0 while the container runs
	Since    time.Time     `json:"since,omitzero"`   // when the container last started or exited, if that is known
	Reason   string        `json:"reason,omitempty"` // why State or ExitCode is unknown, or what has ended a crashed program
	Copy     ServiceCopy   `json:"copy,omitempty"`

	// Networks are the Stellar networks in which the container has an address.
	Networks []string `json:"networks"`
	// PlainEngine means that the container is only in its engine's own networks, which other machines do not reach.
	PlainEngine bool `json:"plainEngine,omitempty"`

	ExposedPorts   []string        `json:"exposedPorts"`   // such as 80/tcp
	PublishedPorts []PublishedPort `json:"publishedPorts"` // on Node
	// ForwardedPorts have this service as their target. Only their listening side, Network and Target are set.
	ForwardedPorts []PortForward `json:"forwardedPorts"`

	// Problem is the finding of `stellar check` for a crashed, restarting, unhealthy or stray instance, and for a
	// PlainEngine instance of a split project.
	Problem *CheckFinding `json:"problem,omitempty"`
}

// ServiceList is the state of compose services on all nodes.
type ServiceList struct {
	Items []ServiceInstance `json:"items"` // sorted by project, service, node and name
	// Silent are the nodes that are unreachable or too old to report. Their services are in Items as ServiceUnknown.
	Silent []SilentNode `json:"silent,omitempty"`
}
