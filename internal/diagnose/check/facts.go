package check

import (
	"net/netip"
	"time"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/hostport"
	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/diagnose/host"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/linux/feature"
	"stellar.io/stellar/internal/linux/inuse"
	"stellar.io/stellar/internal/project/record"
	"stellar.io/stellar/netsetup"
	"stellar.io/stellar/routes"
)

// Facts are all that is judged. What could not be learned is left at its zero value
// and named in Doubts; it leads to no finding of its own.
type Facts struct {
	Node   string
	Member bool // it belongs to a cluster
	// Waiting is nil unless the machine waits for a cluster.
	Waiting *Waiting
	// AgentDown is why this node's own agent does not answer; "" where it does.
	AgentDown string
	// Status is what the agent says of itself; nil without one.
	Status []api.Check

	Bridge     string
	Routed     bool // there is no bridge: each container has a route of its own
	Masquerade bool
	Network    netip.Prefix
	Others     []netip.Prefix // the named networks
	Subnet     netip.Prefix
	Own        []netip.Prefix // this node's subnets of the named networks
	Subnets    []netip.Prefix // that nodes have or had; nil: not known
	Saved      []netip.Prefix // subnets in the data directory, including those that the cluster's state no longer has
	Uses       []inuse.Use    // whom the host speaks with
	Gateway    netip.Addr
	Address    netip.AddrPort // of this host, at which other nodes' connections arrive; zero: not known
	Advertised netip.AddrPort // that they dial; zero: not known
	Listen     netip.AddrPort // of the agent; zero: not known
	// Unmatched holds the settings whose interface or range matches no address of this host, by key.
	Unmatched  map[string]hostport.Local
	DNS        netip.Addr // of Stellar's DNS server; zero: switched off
	Server     bool       // this node is a member of Raft
	OutOfRaft  bool       // this node was removed from Raft, which explains why it has no leader
	Takeover   string     // what to do if the missing voters never return; "": unknown
	TunnelPort uint16     // UDP; 0: not known
	Peers      []Peer
	Clients    []Client // that connect to this node

	Uplinks  []string // that lead to other nodes, and out
	Arrivals []string // of them, those by which packets come in
	host.Snapshot
	Endpoints  []netsetup.Endpoint
	Beside     []netsetup.Endpoint   // those of other networks, which are on no bridge although the node has one
	MACs       map[netip.Addr]string // of the containers, as the agent knows them; without one it is not judged
	Interfaces []ContainerInterface  // of the containers that run, as far as an agent knows them
	// ContainerFindings are about the hops between the containers and the host.
	ContainerFindings []api.CheckFinding
	Members           []directory.Endpoint // the endpoints as the agent knows them, also the rejected ones
	Names             map[string]string    // the engines' names of the containers, by NAMESPACE/ID
	Docker            Docker
	Sidecars          []agent.DetachedSidecar
	Placements        []api.Placement  // of the whole cluster
	Adopted           []record.Service // the services that this agent has recorded by itself
	Published         []Published      // ports of the host that lead to containers
	Shadowed          []Shadowed       // programs that listen there

	Tunnel     string          // the device to nodes on other links, which says what it carries; "": none
	Tunnels    []cause.Finding // what keeps packets from nodes on other links
	Routes     []routes.Status
	Conditions []routes.Condition
	// PathFindings are about the IPv4 paths that the host forwards.
	PathFindings []api.CheckFinding

	Temporary []Source // the endpoints that send the probes
	Probes    []Probe  // Collect leaves them to its caller
	Unsent    []Unsent // probes; from the caller, too

	Upstreams []Upstream // of the DNS server; Collect leaves them to its caller

	NameConflicts []NameConflict // of the whole cluster; Collect leaves them to its caller
	// RecordWarnings describe the DNS records that do not lead where they should.
	RecordWarnings []cause.Finding
	// FormerNodes describe the removed nodes that still have leases for this machine's containers.
	FormerNodes []cause.Finding

	// PortForwards are probed. Collect leaves them to its caller.
	PortForwards []api.PortForward

	ExitReport ExitReport // Collect leaves it to its caller.

	SourceRouted []SourceRouted // published ports on uplinks with source rules

	Guard          netsetup.Guard
	Sources        []NetworkSources        // of the networks in which this node has a subnet
	IngressMissing []string                // parts of the rules that enforce them
	Answers        map[netip.Addr][]string // hardware addresses that answer for an address on the link; nil: nobody was asked

	IPv6    IPv6
	Machine Machine
	Doubts  []string
	Limits  []string // what a check of this host never covers
}

// Peer is another node.
type Peer struct {
	Name    string
	Address netip.AddrPort // where this node can dial it; zero: nowhere
	// BehindNAT: this node cannot dial the peer. CannotDial: the peer cannot dial this node.
	BehindNAT, CannotDial bool
	Server, Voter         bool
	From                  netip.Addr   // the source of its tunnel's packets; zero: not known
	Monitor               monitor.Peer // zero unless Tunnel
	TunnelPort            uint16       // 0: not known
	// Calling is the source of the handshakes that the peer has sent during the check. Collect captures them only if
	// the peer is cut off, and this host's firewall may be the cause.
	Calling netip.Addr

	Subnet netip.Prefix   // zero: it holds none
	Others []netip.Prefix // its subnets of the named networks
	Tunnel bool           // it is reached by one, which finds out itself what it carries
	Asked  bool           // its agent was asked
	Silent string         // why it did not answer; "": it did
	Closed bool           // not even the port answers, by refusing
	// Ahead is by how much its clock is ahead of this node's, Within how sure that is.
	Ahead, Within time.Duration
	MACs          []string // of its interfaces, as it says
	// Passes is the size of the largest packet that gets to its host, where those of the
	// size Sent, as containers send them, do not.
	Passes, Sent int
}

// Machine is what is no part of the network.
type Machine struct {
	Release            string // of the kernel
	Missing            []feature.Missing
	InContainer        bool   // the node runs in a container, and shares the host's kernel
	FastPath           bool   // as configured
	TunnelInterface    string // as configured
	Containerd         Containerd
	Ptrace             string // why it is not permitted; "": it is
	HoldOff            bool   // programs are not held: ptrace does not matter
	DataDir            string
	Free               uint64 // bytes of its file system
	FreeKnown          bool
	DirProblem         string
	Mount              string // of that file system
	ReadOnly, NoInodes bool
	Ports              []Port // that other programs have
	Runtimes           []Runtime
	Managers           []Manager
	// NeighbourLimit is gc_thresh3; 0: not known.
	NeighbourLimit int
	// Connections are in the kernel's table of them, which takes ConnectionLimit; 0: not
	// known, or nothing tracks any.
	Connections, ConnectionLimit int
}

// Containerd as it answers.
type Containerd struct {
	Address string
	Down    string // why it does not answer
	Version string // "": not known
	PID     int    // 0: not known
	// DockerFix replaces the usual fix for a containerd that is down. It is empty unless Docker runs its own containerd.
	DockerFix string
}

// Runtime is a program that containerd starts containers with.
type Runtime struct {
	Name    string // as containerd's configuration has it
	Problem string // why it cannot be started; "": it can
	Kind    string // runc or crun; "": another, or not known
	Version string // "": not known
}

// Port is one that the agent needs and another program has.
type Port struct {
	Address netip.AddrPort
	Use     string // what the agent needs it for
	Process string // "": not known
}

// Manager is a network manager that runs.
type Manager struct {
	Code   string // Networkd or NetworkManager
	Does   string // what is wrong with that
	DropIn DropIn // what keeps it from that
}
