package api

import (
	"net/netip"
	"time"
)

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
	ServiceCrashed    ServiceState = "crashed"    // The program has exited with a non-zero code, or could not start.
	ServiceAbsent     ServiceState = "absent"     // The service is assigned to the node, but has no container there.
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

// ServiceCopy classifies an extra copy of a service. For example, if "db" is assigned only to node A, a "db" container
// on node B is a copy. The value is empty for a container that is not a copy. An unassigned service has no copies.
type ServiceCopy string

// The values of ServiceCopy.
const (
	// CopyReplica is a copy that keeps no data. It receives a share of the service's traffic.
	CopyReplica ServiceCopy = "replica"
	// CopyStray is a copy with separate data. No DNS name or forwarded port leads to it.
	CopyStray ServiceCopy = "stray"
)

// Readiness says that a replica of a service is ready, or gives the one reason why it is not.
type Readiness string

// The values of Readiness.
const (
	ReplicaReady       Readiness = "ready"
	ReplicaDraining    Readiness = "draining"    // The replica works, but DNS prefers those on nodes that are not drained.
	ReplicaStarting    Readiness = "starting"    // The container's health check has no result yet.
	ReplicaUnhealthy   Readiness = "unhealthy"   // The container's health check fails.
	ReplicaProbeFails  Readiness = "probe-fails" // The probe of stellar.io/ready, or of an external service, fails.
	ReplicaPaused      Readiness = "paused"
	ReplicaNotRunning  Readiness = "not-running" // The instance's State has the details.
	ReplicaFinished    Readiness = "finished"    // The container was a job, and has exited with code 0.
	ReplicaNoAddress   Readiness = "no-address"  // The replica runs, but is not attached to its Stellar network.
	ReplicaStray       Readiness = "stray"       // See CopyStray.
	ReplicaUnreachable Readiness = "unreachable" // The replica's machine does not answer.
	ReplicaUnknown     Readiness = "unknown"
)

// Serves reports whether the replica can serve clients.
func (r Readiness) Serves() bool { return r == ReplicaReady || r == ReplicaDraining }

// ServiceInstance is one replica of a service: a container of a compose service, or one with the label
// stellar.io/service. Outside a compose project, Project is empty and Service is the label's value.
//
// A service may have no known container on its assigned node. The instance is then a placeholder: Container is empty,
// and State is ServiceAbsent or ServiceUnknown.
type ServiceInstance struct {
	Project string `json:"project"`
	Service string `json:"service"`
	// ServiceLabel is the value of the label stellar.io/service. Containers with one value are replicas of one service,
	// also across compose services and projects.
	ServiceLabel string `json:"serviceLabel,omitempty"`
	Node         string `json:"node"`
	Local        bool   `json:"local,omitempty"` // The instance is on the node that answered the request.

	Name      string `json:"name"`      // the container's name
	Namespace string `json:"namespace"` // the containerd namespace, which is "moby" for Docker
	Container string `json:"container"` // the container's ID

	// Address is the running container's address in the first of Networks that it is attached to.
	Address netip.Addr `json:"address,omitzero"`
	// Readiness is empty only if the answering agent is of an earlier release. For a container whose State is unknown,
	// it is the readiness that the container's node has last published.
	Readiness Readiness `json:"readiness,omitempty"`

	State    ServiceState  `json:"state"`
	Health   ServiceHealth `json:"health"`
	ExitCode int           `json:"exitCode"`       // the exit code of the last run; 0 while the container runs
	Since    time.Time     `json:"since,omitzero"` // when the container last started or exited, if that is known
	// Reason explains why State or ExitCode is unknown, why the program crashed, or why its probe fails.
	Reason string      `json:"reason,omitempty"`
	Copy   ServiceCopy `json:"copy,omitempty"`

	// Networks lists the Stellar networks in which the container has an address.
	Networks []string `json:"networks"`
	// PlainEngine means that the container is attached only to ordinary Docker or nerdctl networks. Other machines
	// cannot reach these networks.
	PlainEngine bool `json:"plainEngine,omitempty"`
	// Stateless means that the container is known to have no mount that keeps data. It may be unset if the node has
	// a record of the project, whose list Volumes has that fact.
	Stateless bool `json:"stateless,omitempty"`

	ExposedPorts   []string        `json:"exposedPorts"`   // such as 80/tcp
	PublishedPorts []PublishedPort `json:"publishedPorts"` // the ports that the container publishes on its own node
	// ForwardedPorts lists the node ports that Stellar forwards to this service. In each element, only Network, Target,
	// and the listening node and port are set.
	ForwardedPorts []PortForward `json:"forwardedPorts"`

	// Problem is the finding that `stellar check` reports for the instance. It is set if the container is crashed,
	// restarting or unhealthy, or if Copy is CopyStray. It is also set if a project spans several nodes and this
	// container runs outside Stellar's networks (PlainEngine). These cases apply to compose services. If any service
	// has no ready replica and none of these problems, one of its instances has the finding service-down.
	Problem *CheckFinding `json:"problem,omitempty"`
}

// ServiceName returns the name of the service of which the instance is a replica: its ServiceLabel, or else
// PROJECT/SERVICE.
func (s ServiceInstance) ServiceName() string {
	if s.ServiceLabel != "" {
		return s.ServiceLabel
	}
	return s.Project + "/" + s.Service
}

// ServiceList is the state of the services on all nodes.
type ServiceList struct {
	Items []ServiceInstance `json:"items"` // sorted by project, service, node and name
	// Silent lists the nodes that did not report their services, because they are unreachable.
	// Their services appear in Items with the state ServiceUnknown.
	Silent []SilentNode `json:"silent,omitempty"`
	// DockerContainers lists all of the answering node's Docker containers. Of other nodes, it lists the containers in
	// a network whose name a Stellar network has, and the rest of their projects. It also lists the running
	// containers of nerdctl that share a network namespace with the host or with each other.
	DockerContainers []ContainerNetworks `json:"-"`
	// DockerNetworks lists the nodes' connected Docker networks, and the managed ones that have containers.
	DockerNetworks []DockerNetworkName `json:"-"`
	// External lists the external services, sorted by name and node. It is empty if the request names a project.
	External []ExternalService `json:"external,omitempty"`
}

// NotReadyPrefix precedes the result of a failed readiness probe in an endpoint's notice, and in ServiceInstance.Reason.
const NotReadyPrefix = "not ready: "
