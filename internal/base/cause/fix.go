package cause

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"stellar.io/stellar/internal/base/hint"
)

// This file holds the suggested fixes that `stellar check` and `stellar trace` have in common. The fixes for packet
// filters are in package firewall, and the fixes for tunnels are in package reach.

const (
	// FirstStep is the prefix of a hint whose commands must all be run in order.
	FirstStep = "first, on "
	// FixSeparator separates the problem from the suggested fix in the message of a status check.
	FixSeparator = "; fix: "
	// FixRoutes restores the routes to other nodes.
	FixRoutes = "stellar route sync"
	// FixOverlap is the fix for the cause RangeOverlap.
	FixOverlap = "move the host's own interface or route to another range; ip route show table all lists the routes"
)

// FixRestart returns the command that restarts the agent, which then restores its interfaces, routes and rules.
func FixRestart() string { return hint.Restart(hint.Agent).String() }

// FixRecover returns the command that makes a server the only voter.
func FixRecover() hint.Command {
	return hint.Stop(hint.Agent).Then(hint.AsRoot("stellar raft recover")).Then(hint.Start(hint.Agent))
}

// FixDefaultRoute returns the fix for a host that has no default route.
func FixDefaultRoute() Fix { return FixAddRoutes("default via ROUTER") }

// networkSettings stands for the file of the host's network manager, whose name and syntax Stellar does not know.
const networkSettings = "the interface's settings in your network manager, such as /etc/netplan or /etc/network/interfaces"

// FixAddRoutes returns the command that adds routes, each of which is written as for `ip route add`.
func FixAddRoutes(routes ...string) Fix {
	var commands []string
	for _, route := range routes {
		commands = append(commands, "ip route add "+route)
	}
	return Fix{Text: hint.AsRoot(commands...).String(), Caveat: Caveat{Until: Reboot, Keep: AddTo("the routes in "+networkSettings, routes...)}}
}

// FixSysctl returns the command that sets a kernel parameter which the agent does not set by itself.
func FixSysctl(key string, value int) Fix {
	return Fix{
		Text:   asRoot("sysctl -w %s=%d", key, value),
		Caveat: Caveat{Until: Reboot, Keep: AddTo("/etc/sysctl.d/99-local.conf", fmt.Sprintf("%s=%d", key, value))},
	}
}

// FixPolicyRule returns the command that adds a policy routing rule, which is written as for `ip rule add`.
func FixPolicyRule(rule string) Fix {
	command := "ip rule add " + rule
	return Fix{Text: asRoot("%s", command), Caveat: Caveat{Until: Reboot, Keep: AddTo("a script that runs at boot, such as /etc/rc.local", command)}}
}

// DockerRestartEffect says what a restart of dockerd interrupts.
const DockerRestartEffect = "unless live-restore is on, the restart stops Docker's containers, and only those with a restart policy start again"

// FixDockerRestart returns the command that restarts dockerd.
func FixDockerRestart() Fix {
	return Fix{Text: hint.Restart("docker").String(), Caveat: Caveat{Effect: DockerRestartEffect}}
}

// FixTCFilter returns the fix that consists of a command which deletes another program's tc filter.
func FixTCFilter(command string) Fix {
	return Fix{Text: asRoot("%s", command), Caveat: ForeignObjectCaveat("tc filter")}
}

// ForeignObjectCaveat returns the caveat of a command that changes or deletes another program's kernel object, such as
// "tc filter".
func ForeignObjectCaveat(object string) Caveat {
	return Caveat{
		Until:  "the program that owns the " + object + " sets it again",
		Keep:   "exempt the containers in that program's configuration",
		Effect: "the " + object + " then no longer protects the containers",
	}
}

// asRoot formats a command that needs root privileges.
func asRoot(format string, args ...any) string {
	return hint.AsRoot(fmt.Sprintf(format, args...)).String()
}

// FixEndpoint returns the command that repairs a container's link. The command also restores the addresses, routes and
// neighbour entries at both ends of the link.
func FixEndpoint(who string) string { return "stellar endpoint repair " + who }

// FixUnattached returns the fix for a container that did not get its network. code is the agent's rejection code, or "" if the agent
// retries the attach.
func FixUnattached(code string) string {
	switch code {
	case "":
		return hint.AgentLog().String() + " shows the attempts"
	case "subnet-full", "node-full":
		return "delete containers that you do not need on this node"
	case "address-taken", "address-reserved", "address":
		return "recreate the container with a free address of this node's subnet"
	case "mac-taken":
		return "recreate the container with another MAC address"
	case "port-taken":
		return "publish another port of the host"
	case "network", "network-denied":
		return "recreate the container in a network that it may use: stellar network ls"
	case "host-network":
		return "recreate the container without the host's network"
	case "internal":
		return "recreate the container with --network none"
	case "runtime":
		return "recreate the container with the runtime runc or crun"
	case "image-label", "image-unreadable":
		return "recreate the container with that label as an annotation"
	case "interface", "route":
		return "recreate the container without the interface or route that the message names"
	default:
		return "recreate the container with a correct value for the label or option that the message names"
	}
}

// FixLinkDown returns the command that brings up Stellar's bridge.
func FixLinkDown(link string) string { return asRoot("ip link set %s up", link) }

// FixUplinkDown returns the command that brings up an uplink.
func FixUplinkDown(link string) Fix {
	return Fix{Text: FixLinkDown(link), Caveat: Caveat{Until: Reboot, Keep: "enable " + link + " in " + networkSettings}}
}

// FixCarrier returns the fix for an uplink that has no carrier.
func FixCarrier(link string) string {
	return "check its cable and the switch's port: ip -br link show " + link
}

// FixEnslaved returns the fix for a routed container whose host interface was added to a bridge.
func FixEnslaved(link string) string { return asRoot("ip link set %s nomaster", link) }

// FixForwarding returns the command that enables forwarding on a link. For an uplink, the command sets the sysctl to 2
// instead of 1. The agent filters an uplink's forwarded packets only if the value is 2.
func FixForwarding(link string, uplink bool) string {
	if uplink {
		return asRoot("sysctl -w %s=2", Sysctl(link, "forwarding"))
	}
	return asRoot("sysctl -w %s=1", Sysctl(link, "forwarding"))
}

// FixRPFilter makes the reverse path filter loose.
func FixRPFilter(link string) Fix { return FixSysctl(Sysctl(link, "rp_filter"), 2) }

// FixFDB returns the command that moves a bridge's forwarding entry to the right port. Deleting the entry would not be
// enough, because Stellar's bridge neither learns nor floods.
func FixFDB(mac, port string) string {
	return asRoot("bridge fdb replace %s dev %s master static sticky", mac, port)
}

// FixNeighbour deletes a wrong neighbour entry.
func FixNeighbour(a netip.Addr, link string) string {
	return asRoot("ip neigh del %s dev %s", a, link)
}

// FixHostRoute returns the command that restores the host's route to a routed container. The command replaces any
// conflicting route.
func FixHostRoute(a netip.Addr, link string) string {
	return asRoot("ip route replace %s dev %s proto 147", a, link)
}

// FixRuleTo returns the command that adds a policy routing rule. The rule selects the main table for packets addressed
// to containers. It must precede all existing rules, so the caller passes their lowest priority number as first.
func FixRuleTo(containers netip.Prefix, first uint32) Fix { return fixRule("to", containers, first) }

// FixRuleFrom is like FixRuleTo, but for packets that containers send to the outside.
func FixRuleFrom(containers netip.Prefix, first uint32) Fix {
	fix := fixRule("from", containers, first)
	fix.Text = "if containers may bypass that rule: " + fix.Text
	return fix
}

func fixRule(direction string, containers netip.Prefix, first uint32) Fix {
	const usual = 10
	return FixPolicyRule(fmt.Sprintf("%s %s lookup main pref %d", direction, containers, min(usual, max(first, 1)-1)))
}

// FixNotAdjacent returns the fix for a node that is behind a router. The argument is that node's IP address. Pass the
// zero Addr if the node has published no address, or if it can only be reached through a tunnel.
func FixNotAdjacent(node netip.Addr) string {
	if !node.IsValid() {
		return "stellar check --all-nodes shows which node lacks an address or WireGuard"
	}
	return fmt.Sprintf("replace %s with an address on a common link, %s", node, hint.SetConfig("advertise", "ADDRESS").On("that node"))
}

// FixRouterNotAdjacent returns the fix for an infrastructure router that shares no link with this node.
func FixRouterNotAdjacent(router netip.Addr) string {
	return fmt.Sprintf("replace %s with an address that the router has on a link of this node", router)
}

// FixDuplicate returns the fix for an IP address that is in use on more than one machine.
func FixDuplicate(a netip.Addr, link string) string {
	return "find the other machine by its MAC address and give it another IP address: " + asRoot("arping -D -I %s %s", link, a)
}

// FixPeer returns the fix for a node that does not answer at all.
func FixPeer(node string) string {
	return fmt.Sprintf("make sure that the machine runs; then, on node %s: stellar check", node)
}

// FixPeerAgent returns the fix for a node whose machine is reachable but whose agent does not answer.
func FixPeerAgent(node string) string {
	return hint.Restart(hint.Agent).On("node " + node).String()
}

// FixUplinkMTU returns the fix for a container whose MTU exceeds the MTU of the host's uplink.
func FixUplinkMTU(uplink string, mtu int) Fix {
	return Fix{
		Text: "if the network supports it: " + asRoot("ip link set %s mtu %d", uplink, mtu),
		Caveat: Caveat{
			Until: Reboot, Keep: AddTo(networkSettings, fmt.Sprintf("mtu %d", mtu)),
			Effect: "on a network with a smaller MTU, all connections through " + uplink + " hang, also SSH",
		},
	}
}

// FixPathMTU returns the fix for a network path that drops packets larger than mtu between two nodes.
func FixPathMTU(mtu int) string {
	return hint.SetConfig("mtu", strconv.Itoa(mtu)).On("every node").String() + ", and restart the containers"
}

// FixPacketsLost returns the fix for unanswered probes to another node, when no local cause was found.
func FixPacketsLost(node string) string {
	return fmt.Sprintf("on node %s: stellar check; if that finds no cause, look at the firewalls between the machines", node)
}

// FixNotProbed returns the fix for a node that cannot create a temporary endpoint to send probes from.
func FixNotProbed(node string) string {
	return fmt.Sprintf("on node %s: stellar status", node)
}

// FixDNS returns the fix for a failed DNS query when no firewall rule was found to be the cause. serverFails is true if
// the agent's status contains a warning about the DNS server.
func FixDNS(serverFails bool) string {
	if serverFails {
		return hint.Restart(hint.DNSServer).String()
	}
	return "look for a rule that drops or redirects port 53: " + asRoot("nft list ruleset")
}

// FixDockerNames returns the fix for a Docker container that cannot resolve the cluster's DNS names. serverFails says
// whether Stellar's DNS server is at fault. If it is not, the remaining explanation is that the container has lost the
// nftables rules that redirect its queries. Restarting the container restores these rules.
func FixDockerNames(container string, serverFails bool) string {
	if serverFails {
		return hint.Restart(hint.DNSServer).String()
	}
	return "docker restart " + container
}

// FixDockerStopped returns the fix for a Docker container that has exited or keeps restarting.
func FixDockerStopped(container string) string {
	return "docker logs --tail 20 " + container + " shows why it has ended"
}

// ReplicaAdvice returns the note about a compose service that also runs on a node for which it is not recorded.
func ReplicaAdvice(project, service, node string) string {
	return fmt.Sprintf("the service %s of project %s belongs to another machine, and also runs as a replica on %s; "+
		"there, `stellar compose up -d %[1]s` keeps the replica, and `stellar compose down %[1]s` removes it", service, project, node)
}

// OnNode returns a fix that begins with the node on which to type it. It leaves a fix unchanged that already names a node there.
func OnNode(node, fix string) string {
	if strings.HasPrefix(fix, "on node ") {
		return fix
	}
	return "on node " + node + ": " + fix
}
