// Package feature lists the kernel features that Stellar uses, and explains how to get one that is
// missing. Package kernelprobe tries them.
//
// The package runs in the agent and in `stellar check`. Start reading at feature.go.
package feature

import (
	"errors"
	"fmt"
	"io/fs"
)

// Need says which nodes need a feature.
type Need int

const (
	// Always means that no node works without the feature.
	Always Need = iota
	// InBridgeMode means that the feature is required in bridge mode. In routed mode, it is treated as OnDemand.
	InBridgeMode
	// Optional means that a node works without the feature, except for the function described in Feature.Purpose.
	Optional
	// OnDemand means that only some clusters need the feature, such as clusters with IPv6. The kernel check gives only
	// a note if such a feature is missing. If the cluster does need it, the health checks of the affected function
	// report the problem.
	OnDemand
)

// Feature is a part of the kernel.
type Feature struct {
	// Name is the name of a module if IsModule is set, and otherwise usually the name of a build option.
	Name     string
	IsModule bool
	Need     Need
	// Purpose completes the phrase "Stellar needs it for".
	Purpose string
}

func module(name string, need Need, purpose string) Feature {
	return Feature{Name: name, IsModule: true, Need: need, Purpose: purpose}
}

func builtIn(name string, need Need, purpose string) Feature {
	return Feature{Name: name, Need: need, Purpose: purpose}
}

const bridgePurpose = "mode bridge and managed Docker networks"

// The features of nftables.
var (
	NFTables     = module("nf_tables", Always, "its packet filters")
	IPFamilies   = builtIn("CONFIG_NF_TABLES_INET", Always, "its packet filters")
	ARPFamily    = builtIn("CONFIG_NF_TABLES_ARP", Always, "its packet filters")
	BridgeFamily = builtIn("CONFIG_NF_TABLES_BRIDGE", InBridgeMode, bridgePurpose)
	BridgeMeta   = module("nft_meta_bridge", InBridgeMode, bridgePurpose)
	Counter      = module("nft_counter", Always, "its packet filters") // a part of nf_tables since Linux 5.17
	Conntrack    = module("nft_ct", Always, "its packet filters")
	NATChain     = module("nft_chain_nat", Always, "address translation")
	NAT          = module("nft_nat", Always, "address translation")
	Masquerade   = module("nft_masq", Always, "outgoing traffic")
	FibIPv4      = module("nft_fib_ipv4", Always, "published ports and named networks")
	FibIPv6      = module("nft_fib_ipv6", OnDemand, "IPv6")
	RejectIPv4   = module("nft_reject_ipv4", Always, "liveness probes and connected Docker networks")
	RejectIPv6   = module("nft_reject_ipv6", OnDemand, "IPv6")
	Socket       = module("nft_socket", Optional, "connected Docker networks and for sharing port 53")
	Labels       = builtIn("CONFIG_NF_CONNTRACK_LABELS", Optional, "Docker networks, forwarded ports and several uplinks")
	Zones        = builtIn("CONFIG_NF_CONNTRACK_ZONES", OnDemand, "DNS in user namespaces")
	ClampMSS     = builtIn("TCP MSS clamping", Optional, "forwarded ports")
)

// Kernel features outside nftables, such as link drivers, traffic control and routing.
var (
	Veth             = module("veth", Always, "containers' interfaces")
	Bridge           = module("bridge", InBridgeMode, bridgePurpose)
	WireGuard        = module("wireguard", OnDemand, "WireGuard tunnels to other sites")
	ConntrackNetlink = module("nf_conntrack_netlink", Optional, "ending the connections of removed containers and ports")
	Clsact           = module("sch_ingress", Optional, "ports at 127.0.0.1 and the fast path")
	BPFClassifier    = module("cls_bpf", Optional, "ports at 127.0.0.1 and the fast path")
	PolicyRouting    = builtIn("CONFIG_IP_MULTIPLE_TABLES", Optional, "containers in several networks, and forwarded ports")
	BPF              = builtIn("BPF", Optional, "the fast path")
)

// Essential reports whether a node cannot work without f. routed says whether the node is in mode routed.
func (f Feature) Essential(routed bool) bool {
	return f.Need == Always || f.Need == InBridgeMode && !routed
}

// LinkError interprets an error from creating a network link. f is the link's driver. If the kernel lacks that driver,
// LinkError returns a Missing error. Otherwise it returns err unchanged.
func (f Feature) LinkError(err error) error {
	if errors.Is(err, errors.ErrUnsupported) {
		return Missing{Feature: f, Err: err}
	}
	return err
}

// Missing is the error for a feature that the kernel lacks or refuses.
type Missing struct {
	Feature
	// Err is the kernel's answer.
	Err error
}

func (m Missing) Error() string {
	verb, name := "lacks", m.Name
	if m.refused() {
		verb = "refuses"
	}
	if m.IsModule {
		name = "the module " + name
	}
	return fmt.Sprintf("the kernel %s %s, which Stellar needs for %s", verb, name, m.Purpose)
}

func (m Missing) Unwrap() error { return m.Err }

// refused reports whether the feature is unavailable because of a permission error.
func (m Missing) refused() bool { return errors.Is(m.Err, fs.ErrPermission) }
