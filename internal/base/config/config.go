// Package config is the configuration of the agent: one struct, its defaults,
// its file and what may stand in it. Precedence: flags, environment, file,
// defaults.
package config

import (
	"cmp"
	_ "embed"
	"fmt"
	"log/slog"
	"net/netip"
	"path/filepath"
	"strings"
	"time"

	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/base/hostport"
	"stellar.io/stellar/ipam"
)

// DefaultPath is where the file is looked for unless one is named.
const DefaultPath = "/etc/stellar/config.toml"

// WatchDockerHint tells the user how to make the agent attach Docker's containers.
var WatchDockerHint = hint.SetConfig("containerd.ignore-namespaces", "k8s.io,buildkit")

// DefaultPort is the node-to-node port.
const DefaultPort = 9640

// defaultMetricsPort is the port of metrics and health.
const defaultMetricsPort = 9642

// Modes.
const (
	ModeBridge = "bridge"
	ModeRouted = "routed"
)

// RoleRouter is the role of an infrastructure router: a machine that leads packets between the
// nodes, and has no containers.
const RoleRouter = "router"

// Log formats.
const (
	FormatAuto = "auto" // text, without times when the journal adds them
	FormatText = "text"
	FormatJSON = "json"
)

// Config is what an agent runs with. It is not changed after it was resolved.
type Config struct {
	// Address is where the API is served, "unix:///path"; empty: stellar.sock in
	// RunDir. SocketPath gives the path.
	Address string `toml:"address"`
	// DataDir holds identity and store, RunDir the socket; absolute paths.
	DataDir string `toml:"data-dir"`
	RunDir  string `toml:"run-dir"`
	// NodeName in the cluster; empty: the host name.
	NodeName string `toml:"node-name"`
	// Listen is the node-to-node port; zero: port 9640 of the address by which the
	// node reaches the cluster. Advertise is what other nodes are told: an IP address,
	// a DNS name, an interface or a range, with or without a port; empty: the same, or
	// the public address that they find. MetricsListen serves metrics and health; zero: off.
	Listen        hostport.Local `toml:"listen"`
	Advertise     string         `toml:"advertise"`
	MetricsListen hostport.Local `toml:"metrics-listen"`
	// Role is RoleRouter, or empty for a node that has containers.
	Role string `toml:"role"`
	// Mode is how containers are attached: ModeBridge, ModeRouted, or empty for what
	// the size of the cluster's subnets asks for.
	Mode string `toml:"mode"`
	// Bridge is the name of the bridge.
	Bridge string `toml:"bridge"`
	// MTU in bytes; 0: that of the default route's interface.
	MTU int `toml:"mtu"`
	// Masquerade hides containers behind the host's address outside the network.
	Masquerade bool `toml:"masquerade"`
	// FastPath forwards packets within a network in tc BPF programs.
	FastPath bool `toml:"fast-path"`
	// CommitWait is how long an attach waits for a commit before it goes on alone.
	CommitWait Duration `toml:"commit-wait"`
	// CoolDown is how long a released address is kept from others, unless no other is
	// free; 0: not at all.
	CoolDown   Duration   `toml:"cool-down"`
	Containerd Containerd `toml:"containerd"`
	Docker     Docker     `toml:"docker"`
	Cluster    Cluster    `toml:"cluster"`
	Tunnel     Tunnel     `toml:"tunnel"`
	Routes     Routes     `toml:"routes"`
	Hold       Hold       `toml:"hold"`
	DNS        DNS        `toml:"dns"`
	Web        Web        `toml:"web"`
	Log        Log        `toml:"log"`

	// Init makes a new cluster when the data directory is empty. A flag only.
	Init bool `toml:"-"`
	// InitAllowFrom are the allowed sources of the cluster that Init makes. A flag only.
	InitAllowFrom ipam.AllowFrom `toml:"-"`
}

// Tunnel is the WireGuard interface that leads to nodes on other links.
type Tunnel struct {
	Interface string `toml:"interface"`
	Port      uint16 `toml:"port"` // UDP; 0: the number of the node-to-node port
}

// Routes says how packets for other nodes' containers leave this one.
type Routes struct {
	// Router is the address of an infrastructure router on a link of this node; zero: there
	// is a route to each other node.
	Router netip.Addr `toml:"router"`
}

// Containerd says where containerd is and what of it is not ours.
type Containerd struct {
	Address  string `toml:"address"`   // path of its socket
	StateDir string `toml:"state-dir"` // its "state" directory, with the bundles of tasks
	// IgnoreNamespaces are its namespaces in which no container is looked at;
	// empty: none are ignored.
	IgnoreNamespaces []string `toml:"ignore-namespaces"`
}

// Docker says where dockerd is.
type Docker struct {
	Address string `toml:"address"` // path of its socket
}

// Cluster says how this node takes part.
type Cluster struct {
	// ContactLimit is for how long no leader may have been heard before no new
	// address is handed out; counted through restarts and reboots.
	ContactLimit Duration `toml:"contact-limit"`
	// Join lists the control nodes, each as HOST or HOST:PORT. Founder is the one of them that creates the cluster, with
	// the range Network. SecretFile holds the secret by which they admit machines. See package bootstrap.
	Join       []string `toml:"join"`
	Founder    string   `toml:"founder"`
	SecretFile string   `toml:"secret-file"`
	Network    string   `toml:"network"`
}

// Hold says whether programs are kept from starting before their network is up.
type Hold struct {
	Enabled bool `toml:"enabled"`
	// Deadline is how long a program is kept at most.
	Deadline Duration `toml:"deadline"`
}

// DNS says whether containers are reached by name.
type DNS struct {
	Enabled bool `toml:"enabled"`
	// SystemdResolved registers the domain with systemd-resolved, where that runs.
	SystemdResolved bool `toml:"systemd-resolved"`
}

// Web says where the web page is served.
type Web struct {
	// Listen is an IPv4 loopback address with a port; zero: there is no page.
	Listen netip.AddrPort `toml:"listen"`
}

// Log says what is logged and how.
type Log struct {
	Level  string `toml:"level"`  // debug, info, warn or error
	Format string `toml:"format"` // FormatAuto, FormatText or FormatJSON
}

// Duration is written like "500ms" in the file; a bare number, which would be
// nanoseconds, is an error.
type Duration struct{ time.Duration }

// UnmarshalText reads what time.ParseDuration takes.
func (d *Duration) UnmarshalText(text []byte) error {
	v, err := time.ParseDuration(string(text))
	if err != nil {
		return fmt.Errorf("%q is not a duration like 500ms or 1m", text)
	}
	d.Duration = v
	return nil
}

//go:embed default.toml
var defaultFile string

// DefaultFile returns the commented file whose values are the defaults.
func DefaultFile() string { return defaultFile }

// DefaultConfig returns what an agent runs with when nothing is configured.
func DefaultConfig() Config {
	return Config{
		DataDir:       "/var/lib/stellar",
		RunDir:        "/run/stellar",
		MetricsListen: hostport.Local{Addr: netip.MustParseAddr("127.0.0.1"), Port: defaultMetricsPort},
		Bridge:        "stellar0",
		Tunnel:        Tunnel{Interface: "stellar-wg"},
		Masquerade:    true,
		CommitWait:    Duration{500 * time.Millisecond},
		CoolDown:      Duration{time.Minute},
		Containerd: Containerd{
			Address:          "/run/containerd/containerd.sock",
			StateDir:         "/run/containerd",
			IgnoreNamespaces: []string{"k8s.io", "buildkit"},
		},
		Docker:  Docker{Address: "/run/docker.sock"},
		Cluster: Cluster{ContactLimit: Duration{12 * time.Hour}, Join: []string{}, SecretFile: "/etc/stellar/secret", Network: NetworkAuto},
		Hold:    Hold{Enabled: true, Deadline: Duration{2 * time.Second}},
		DNS:     DNS{Enabled: true, SystemdResolved: true},
		Log:     Log{Level: "info", Format: FormatAuto},
	}
}

// SocketAddress returns the address of the API as the commands take it.
func (c Config) SocketAddress() string {
	if c.Address != "" {
		return c.Address
	}
	return "unix://" + filepath.Join(c.RunDir, "stellar.sock")
}

// SocketPath returns the path of the API's socket.
func (c Config) SocketPath() string { return strings.TrimPrefix(c.SocketAddress(), "unix://") }

// ListenPort returns the number of the node-to-node port.
func (c Config) ListenPort() uint16 {
	if c.Listen.Addr.IsValid() {
		return c.Listen.Port
	}
	return cmp.Or(c.Listen.Port, DefaultPort)
}

// MetricsAddress returns where metrics and health are served. It is zero if they are off, or if MetricsListen is a
// pattern that is not resolved.
func (c Config) MetricsAddress() netip.AddrPort {
	if !c.MetricsListen.Addr.IsValid() {
		return netip.AddrPort{}
	}
	return netip.AddrPortFrom(c.MetricsListen.Addr, c.MetricsPort())
}

// MetricsPort returns the number of the port of metrics and health.
func (c Config) MetricsPort() uint16 { return cmp.Or(c.MetricsListen.Port, defaultMetricsPort) }

// AdvertiseCandidate returns Advertise as HOST:PORT, by default with the port of Listen. It returns "" unless Advertise
// is an IP address or a DNS name.
func (c Config) AdvertiseCandidate() string {
	candidate, _ := hostport.Parse(c.Advertise, cmp.Or(c.Listen.Port, DefaultPort)) // Validate reports the error
	return candidate
}

// AdvertisePattern returns Advertise as an interface's name or a range, by default with the port of Listen, or else the
// zero value. A word such as eth1 is a candidate too, and only the host's interfaces tell which of the two is meant.
func (c Config) AdvertisePattern() hostport.Local {
	pattern, _ := hostport.ParseLocal(c.Advertise) // Validate reports the error
	if !pattern.IsPattern() {
		return hostport.Local{}
	}
	pattern.Port = cmp.Or(pattern.Port, c.ListenPort())
	return pattern
}

// AttachMode returns Mode as the replicated state knows it; zero: it follows from the
// size of the subnets.
func (c Config) AttachMode() ipam.Mode {
	switch c.Mode {
	case ModeBridge:
		return ipam.ModeBridge
	case ModeRouted:
		return ipam.ModeRouted
	}
	return 0
}

// LogLevel returns Log.Level for slog; info if it is none of its words.
func (c Config) LogLevel() slog.Level {
	var l slog.Level
	if err := l.UnmarshalText([]byte(c.Log.Level)); err != nil {
		return slog.LevelInfo
	}
	return l
}

// OpenMetrics returns the address of the metrics if containers may read them, or else zero. They may if the operator has
// named an address in a network, whose other machines read the metrics too. A wildcard stays closed to containers,
// because it includes the containers' gateways, whether or not the operator has thought of them.
func (c Config) OpenMetrics() netip.AddrPort {
	if addr := c.MetricsListen.Addr.Unmap(); addr.IsLoopback() || addr.IsUnspecified() {
		return netip.AddrPort{}
	}
	return c.MetricsAddress()
}
