// Package nerdctlstate names what nerdctl records about a container: its labels in containerd, and
// a file in the container's state directory.
package nerdctlstate

// The labels of nerdctl.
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
	Ports        = Prefix + "ports"      // before 2.1; since then they are in NetworkFile
	ExposedPorts = Prefix + "exposed-ports"
	Healthcheck  = Prefix + "healthcheck"
	HealthState  = Prefix + "healthstate" // JSON
	StateDir     = Prefix + "state-dir"
	StopTimeout  = Prefix + "stop-timeout" // seconds
	LogURI       = Prefix + "log-uri"
)

// ExplicitlyStopped is "false" after a start, "true" after stop or kill, and absent before the first start.
const ExplicitlyStopped = "containerd.io/restart.explicitly-stopped"

// NoNetwork is the value of Networks under --net none, where nerdctl records other flags without applying them.
const NoNetwork = `["none"]`

// NetworkFile is the file in StateDir with the container's ports.
const NetworkFile = "network-config.json"

// The labels with which `stellar compose` tells the agent what the other services of a project have fixed. The
// agent picks none of those for this container. They are not below stellar.io/, where an older agent would reject them.
const (
	AvoidAddresses = "io.stellar.avoid-addresses" // joined by commas
	AvoidPorts     = "io.stellar.avoid-ports"     // as publish.Parse reads them
)
