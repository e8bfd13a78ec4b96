// Package nerdctlstate defines the containerd labels and the state file in which nerdctl describes a container. Both the
// agent and the CLI use it. Start with label.go.
package nerdctlstate

// nerdctl sets these labels on its containers.
const (
	Prefix       = "nerdctl/"
	Name         = Prefix + "name"
	Hostname     = Prefix + "hostname"
	Domainname   = Prefix + "domainname"
	Networks     = Prefix + "networks" // a JSON list: none, host, container:ID, or names of CNI networks
	IP           = Prefix + "ip"
	MAC          = Prefix + "mac-address"
	DNS          = Prefix + "dns"        // --dns, --dns-search and --dns-option as JSON; since 2.0.4
	ExtraHosts   = Prefix + "extraHosts" // JSON
	Ports        = Prefix + "ports"      // used before nerdctl 2.1; later versions use NetworkFile
	ExposedPorts = Prefix + "exposed-ports"
	Healthcheck  = Prefix + "healthcheck"
	HealthState  = Prefix + "healthstate" // JSON
	StateDir     = Prefix + "state-dir"
	StopTimeout  = Prefix + "stop-timeout" // seconds
	LogURI       = Prefix + "log-uri"
)

// ExplicitlyStopped is a label whose value is "false" after a start, "true" after stop or kill, and absent before the first start.
const ExplicitlyStopped = "containerd.io/restart.explicitly-stopped"

// RestartPolicy is the label in which containerd's restart monitor finds a container's policy, such as "always".
const RestartPolicy = "containerd.io/restart.policy"

// SuspendedRestart is a label that `stellar compose` sets while it has replaced a container's restart policy. Its value is
// the policy to restore.
const SuspendedRestart = "io.stellar.suspended-restart"

// NoNetwork is the value of the Networks label for --net none. In that mode, nerdctl records other network flags but does not apply them.
const NoNetwork = `["none"]`

// NetworkFile is the file in StateDir with the container's ports.
const NetworkFile = "network-config.json"

// These labels list the fixed addresses and ports of a compose project. `stellar compose` sets them on a container. The
// agent then skips the listed values when it picks a dynamic address or port for that container.
//
// The names do not begin with stellar.io/, because older agents reject unknown labels with that prefix.
const (
	AvoidAddresses = "io.stellar.avoid-addresses" // joined by commas
	AvoidPorts     = "io.stellar.avoid-ports"     // in the syntax of publish.Parse
)
