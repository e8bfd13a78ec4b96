// Package scenario is a model of who reaches whom in a cluster, and a seeded generator of clusters
// and events. Package integration builds each generated cluster and compares it with the model.
//
// The model is written from the manual and imports nothing of the product. Each rule names its
// page. Where the manual promises nothing, the model says Unspecified.
//
// Only tests use the package. Start reading at world.go, and then reach.go.
package scenario

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// SiteKind is how a site's machines are connected.
type SiteKind string

const (
	Public SiteKind = "public" // one machine with a public address
	Cloud  SiteKind = "cloud"  // one machine behind a 1:1 NAT
	Switch SiteKind = "switch" // machines with public addresses on one switch
	Routed SiteKind = "routed" // two switches joined by an infrastructure router
	Home   SiteKind = "home"   // machines on one switch behind a NAT
)

// Site is a location with one internet connection.
type Site struct {
	Kind SiteKind
	MTU  int  // if not 0, the internet connection silently drops larger UDP packets
	IPv6 bool // its machines have global IPv6 addresses, without a NAT
}

// Node is a machine. It is a member, has yet to join, or is gone for good.
type Node struct {
	Name         string
	Site         int
	Mode         string       // bridge or routed
	Firewall     bool         // drops by default, with the rules of firewalls.md
	Iptables     IptablesKind // used only if Firewall is false
	SecondLink   bool         // has a link to a private LAN with one neighbor
	Nerdctl      bool         // has containerd 2.x, nerdctl and the CNI plugins
	Docker       bool         // starts its containers with Docker
	MovesDocker0 bool         // gives docker0 a subnet outside the cluster's range, which has Docker's default subnet
	FastPath     bool         // uses the fast path, which must not affect reachability
	Shaper       bool         // limits downloads with tc and drops invalid packets, which must not affect reachability
	Follow       bool         // joins with --follow

	Member, Server, Gone bool

	Rebooted bool // has rebooted during the current fault
	Unsynced bool // has rebooted, and may not have reached a leader since
	Nameless bool // a restarted server that may not know the nodes' names until it has a leader
}

// IptablesKind is a firewall in iptables that denies by default, with the rules of firewalls.md.
type IptablesKind string

const (
	Ufw        IptablesKind = "ufw"
	LastReject IptablesKind = "last REJECT rule"
)

// Client is how a container is started.
type Client string

const (
	Ctr          Client = "ctr"
	NerdctlLabel Client = "nerdctl-label"
	NerdctlCNI   Client = "nerdctl-cni"
	Docker       Client = "docker"         // configured by labels, without a Docker network
	DockerBridge Client = "docker-network" // in managed or connected Docker networks, without a network label
	DockerPlain  Client = "docker-plain"   // on Docker's default bridge, with a second interface by labels
	Compose      Client = "compose"        // a service of the project ProjectName
	External     Client = "external"       // no container, but an external service; see external.go
)

// PortKind is a row of the table of published ports in networks.md.
type PortKind string

const (
	PortTCP      PortKind = "tcp"
	PortUDP      PortKind = "udp"
	PortRange    PortKind = "range"
	PortAddress  PortKind = "address" // at the address of the second link
	PortPrivate  PortKind = "private"
	PortLoopback PortKind = "loopback"
)

// Every container answers TCP and UDP on these two ports.
const (
	FirstPort  = 7000
	SecondPort = 7001
)

// The programs of hosts, neighbors and laptops answer on ProgramPort. Docker publishes a guest's FirstPort at GuestPort.
const (
	ProgramPort = 7100
	GuestPort   = 7200
)

// ServiceName is the name that replicas share.
const ServiceName = "web"

// ProjectName is the compose project, which spans all nodes that run one of its services.
const ProjectName = "shop"

// Container runs whenever its node is a member and switched on.
type Container struct {
	Name     string
	Node     int
	Networks []int // in the requested order; events replace the slice instead of modifying it
	Client   Client
	Alias    string   // the name that it shares with an external service; see namesake.go
	Replica  bool     // is a replica of ServiceName
	AAAA     bool     // its names have IPv6 addresses too
	Publish  PortKind // empty if no port is published
	HostPort int      // maps to FirstPort; in a range, HostPort+1 maps to SecondPort

	Target          Target // only for the client External
	ListsSecondPort bool   // likewise

	Recreated bool // was recreated during the current fault
}

// HasNeighbors reports whether two containers on a node share a network segment. Containers that publish ports count
// only if they are on a Docker bridge.
func (w World) HasNeighbors(node int) bool {
	type segment struct {
		network int
		bridged bool
	}
	seen := map[segment]bool{}
	for i, c := range w.realContainers() {
		if w.InConnectedNetworks(i) { // Local traffic in these networks bypasses Stellar's links.
			continue
		}
		if c.Node != node || c.Publish != "" && c.Client != DockerBridge {
			continue
		}
		for _, network := range c.Networks {
			s := segment{network, c.Client == DockerBridge}
			if seen[s] {
				return true
			}
			seen[s] = true
		}
	}
	return false
}

// Network is a network of containers. The first one is `default`.
type Network struct {
	Name      string
	Internal  bool
	AllowFrom string     // none, private or any
	Project   bool       // `stellar compose` creates it, and removes it with its last container
	Docker    DockerKind // empty if Docker does not have the network
}

// DockerKind is a kind of Docker network that spans machines (containers.md). All networks of a container are of one kind.
type DockerKind string

const (
	Managed   DockerKind = "managed"   // created with --docker
	Connected DockerKind = "connected" // created by Docker on each node, and then connected
)

// Grant lets the containers of one network open connections to those of another.
type Grant struct {
	From, To int
	Port     string // such as tcp/7000, or "" for all ports
}

// Laptop is a WireGuard client. ID 0 means that there is none.
type Laptop struct {
	ID      int
	Via     int // the node to which the laptop connects
	Removed bool
}

// Settings holds the configuration that operators have set, which is also the content of a backup.
type Settings struct {
	Networks []Network
	Grants   []Grant
	Encrypt  bool
	IPv6     bool
	Laptop   Laptop
	Forward  Forward
	Exit     Exit
}

// Equal reports whether s and o are identical.
func (s Settings) Equal(o Settings) bool { return reflect.DeepEqual(s, o) }

func (s Settings) clone() Settings {
	s.Networks, s.Grants = slices.Clone(s.Networks), slices.Clone(s.Grants)
	return s
}

// Fault lasts until a Repair event. There is at most one at a time.
type Fault struct {
	Kind   Kind // the event that caused the fault, or "" if there is no fault
	Node   int  // LineDown and BlockUDP affect this node's site
	Before Settings
}

// World is a cluster at one moment. Node 0 has made the cluster.
type World struct {
	Sites      []Site
	Nodes      []Node
	Containers []Container
	Settings
	Fault Fault
	// FixedForwards are further forwarded ports, which no event changes.
	FixedForwards []Forward

	// Bridges is true if Docker has the operator's networks. Each Docker node then also runs a container on Docker's
	// default bridge.
	Bridges bool
	// ConnectsBridges makes the generator choose Connected in place of Managed.
	ConnectsBridges bool
	Old             bool // the agents run the last release
	// Reelected is true once the cluster has had three servers, so node 0 may no longer be the only voter.
	Reelected bool
	Backup    *Settings // the last backup, if node 0 made it as the only server
}

// Clone returns a copy that events can change.
func (w *World) Clone() *World {
	c := *w
	c.Sites, c.Nodes, c.Containers = slices.Clone(w.Sites), slices.Clone(w.Nodes), slices.Clone(w.Containers)
	c.Settings = w.clone()
	return &c
}

// Members returns the members that match all filters.
func (w *World) Members(filters ...func(node int) bool) (nodes []int) {
	for i, n := range w.Nodes {
		if n.Member && !slices.ContainsFunc(filters, func(f func(int) bool) bool { return !f(i) }) {
			nodes = append(nodes, i)
		}
	}
	return nodes
}

// Kind returns the kind of a node's site.
func (w *World) Kind(node int) SiteKind { return w.Sites[w.Nodes[node].Site].Kind }

// Dialable reports whether the internet can open connections to a node.
func (w *World) Dialable(node int) bool { return w.Kind(node) != Home }

// IsServer reports whether a node has the role server.
func (w *World) IsServer(node int) bool { return w.Nodes[node].Server }

// SameSite reports whether two nodes reach each other without the internet.
func (w *World) SameSite(a, b int) bool { return w.Nodes[a].Site == w.Nodes[b].Site }

// HasBridges reports whether a node's Docker has its own networks and rules.
func (w *World) HasBridges(node int) bool { return w.Bridges && w.Nodes[node].Docker }

// Bridged reports whether a source is a container on Docker's bridges.
func (w *World) Bridged(s Source) bool {
	return s.Kind == FromContainer && w.Containers[s.Index].Client == DockerBridge
}

// OnOneBridge reports whether a source and an endpoint are on the same Docker bridge. If so, they use Docker's
// addresses for each other (containers.md).
func (w *World) OnOneBridge(s Source, e Endpoint) bool {
	if !w.Bridged(s) || e == Outside || !w.Bridged(Source{FromContainer, e.Container}) {
		return false
	}
	return w.NodeOf(s) == w.Containers[e.Container].Node && slices.Contains(w.networksOf(s), e.Network)
}

// seesGateway reports whether the target container sees its gateway as the connection's source. This happens for
// sources outside the network, on a managed bridge that does not carry the container's default route
// (containers.md).
func (w *World) seesGateway(p Path) bool {
	side := w.primary(p.To) != p.Network || w.Networks[p.Network].Internal
	return p.At == AtContainer && w.inManagedNetworks(Source{FromContainer, p.To}) && side && (p.From.Kind != FromContainer || w.SourceNetwork(p) != p.Network)
}

// NetworkNames returns the names of a container's networks.
func (w *World) NetworkNames(c Container) (names []string) {
	for _, n := range c.Networks {
		names = append(names, w.Networks[n].Name)
	}
	return names
}

// String describes the cluster, one line for each node.
func (w *World) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "networks %v, grants %v, encrypt %t, IPv6 %t, laptop %+v, forwarded port %+v, exit %+v, old release %t", w.Networks, w.Grants, w.Encrypt, w.IPv6, w.Laptop, w.Forward, w.Exit, w.Old)
	for i, n := range w.Nodes {
		fmt.Fprintf(&b, "\nnode %s: site %d %v, %s", n.Name, n.Site, w.Sites[n.Site], n.Mode)
		for _, flag := range []struct {
			set  bool
			text string
		}{{n.Server, "server"}, {!n.Member, "no member"}, {n.Firewall, "firewall"}, {n.Iptables != "", string(n.Iptables)}, {n.SecondLink, "second link"}, {n.FastPath, "fast path"}, {n.Shaper, "shaper"}} {
			if flag.set {
				b.WriteString(", " + flag.text)
			}
		}
		for _, c := range w.Containers {
			if c.Node == i {
				fmt.Fprintf(&b, "; %s in %s by %s", c.Name, strings.Join(w.NetworkNames(c), ","), c.Client)
				if c.Client == External {
					fmt.Fprintf(&b, ", to a %s, second port %t", c.Target, c.ListsSecondPort)
				}
				if c.Replica {
					b.WriteString(", replica")
				}
				if c.AAAA {
					b.WriteString(", AAAA")
				}
				if c.Publish != "" {
					fmt.Fprintf(&b, ", port %d %s", c.HostPort, c.Publish)
				}
			}
		}
	}
	return b.String()
}
