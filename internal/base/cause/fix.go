package cause

import (
	"fmt"
	"net/netip"
)

// This file holds the suggested fixes that `stellar check` and `stellar trace` have in common. The fixes for packet
// filters are in package firewall, and the fixes for tunnels are in package reach.

const (
	// FixRestart restarts the agent, which then restores its interfaces, routes and rules.
	FixRestart = "systemctl restart stellar"
	// FixRecover makes this server the only voter.
	FixRecover = "systemctl stop stellar && stellar raft recover && systemctl start stellar"
	// FirstStep is the prefix of a hint whose commands must all be run in order.
	FirstStep = "first, on "
	// FixSeparator divides the reason of a status check into the problem and its fix.
	FixSeparator = "; fix: "
	// FixRoutes restores the routes to other nodes.
	FixRoutes = "stellar route sync"
	// FixOverlap is the fix for the cause RangeOverlap.
	FixOverlap = "ip route show table all shows what uses it; give that another range, or this node another subnet: stellar cluster leave, and join again"
	// FixDNS is for a DNS query that fails without a known cause.
	FixDNS = "if stellar status warns of the DNS server: systemctl restart stellar-dns; otherwise look for a rule that drops or redirects port 53: nft list ruleset"
	// FixDefaultRoute is the fix for a host that has no default route.
	FixDefaultRoute = "ip route add default via ROUTER; or, where there is nothing outside: stellar agent config set masquerade false && " + FixRestart
)

// FixEndpoint restores a container's link, with its addresses, routes and neighbours on both sides.
func FixEndpoint(who string) string { return "stellar endpoint repair " + who }

// FixUnattached returns the fix for a container that did not get its network. code is the agent's rejection code. It is
// empty if the container is not running or the agent is still retrying.
func FixUnattached(who, code string) string {
	var fix string
	switch code {
	case "":
		fix = "start the container if it does not run; otherwise journalctl -u stellar -n 50 shows the attempts"
	case "subnet-full", "node-full":
		fix = "delete containers that you do not need, or start this one on another node; stellar ipam check finds leaked addresses"
	case "address-taken", "address-reserved", "address":
		fix = "recreate the container with a free address of this node's subnet, or without a fixed one; stellar ipam show IP names an address's owner"
	case "mac-taken":
		fix = "recreate the container with another MAC address, or without a fixed one"
	case "port-taken":
		fix = "stop the container or program that has the port, or publish another port"
	case "network", "network-denied":
		fix = "recreate the container in a network that it may use: stellar network ls; or create the network, or allow the container's namespace in it; for a compose project: stellar compose up -d"
	case "host-network":
		fix = "recreate the container without the host's network, or without Stellar's labels"
	case "runtime":
		fix = "recreate the container with the runtime runc or crun"
	case "image-label", "image-unreadable":
		fix = "recreate the container with that label as an annotation"
	case "interface", "route":
		fix = "recreate the container without its other network, or without the interface or route that the message names"
	default:
		fix = "recreate the container with a correct value for the label or option that the message names"
	}
	return fix + "; details: stellar endpoint inspect " + who
}

// FixLinkDown is for a bridge or an uplink that is down.
func FixLinkDown(link string) string { return "ip link set " + link + " up" }

// FixCarrier is for an uplink without a carrier.
func FixCarrier(link string) string {
	return "check its cable and the switch's port: ip -br link show " + link
}

// FixEnslaved returns the fix for a routed container whose host interface was added to a bridge.
func FixEnslaved(link string) string { return "ip link set " + link + " nomaster" }

// FixForwarding returns the command that enables forwarding on a link. It sets an uplink to 2 instead of 1, because the
// agent filters forwarded packets only on uplinks with that value.
func FixForwarding(link string, uplink bool) string {
	if uplink {
		return "sysctl -w " + Sysctl(link, "forwarding") + "=2"
	}
	return "sysctl -w " + Sysctl(link, "forwarding") + "=1"
}

// FixRPFilter makes the reverse path filter loose.
func FixRPFilter(link string) string { return "sysctl -w " + Sysctl(link, "rp_filter") + "=2" }

// FixFDB deletes a bridge's entry for a MAC address at the wrong port.
func FixFDB(mac, port string) string {
	return fmt.Sprintf("bridge fdb del %s dev %s master", mac, port)
}

// FixNeighbour deletes a wrong neighbour entry.
func FixNeighbour(a netip.Addr, link string) string {
	return fmt.Sprintf("ip neigh del %s dev %s", a, link)
}

// FixHostRoute returns the command that restores the host's route to a routed container. The command replaces any
// conflicting route.
func FixHostRoute(a netip.Addr, link string) string {
	return fmt.Sprintf("ip route replace %s dev %s proto 147", a, link)
}

// FixForeignRoute returns the fix for another program's route that overrides Stellar's route to a subnet.
func FixForeignRoute(subnet netip.Prefix) string {
	return fmt.Sprintf("ip route show to match %[1]s and ip route show to root %[1]s list them; delete the one that is not Stellar's, or give its network another range", subnet)
}

// FixRuleTo returns the command that adds a policy rule to route packets to containers through the main table. first is
// the lowest priority number of the existing rules, which the new rule must precede.
func FixRuleTo(containers netip.Prefix, first uint32) string { return fixRule("to", containers, first) }

// FixRuleFrom is like FixRuleTo, but for packets that containers send to the outside.
func FixRuleFrom(containers netip.Prefix, first uint32) string {
	return "if containers may bypass that rule: " + fixRule("from", containers, first)
}

func fixRule(direction string, containers netip.Prefix, first uint32) string {
	const usual = 10
	return fmt.Sprintf("ip rule add %s %s lookup main pref %d; repeat that at each boot", direction, containers, min(usual, max(first, 1)-1))
}

// FixNotAdjacent returns the fix for a node that is behind a router. The address is zero if the node has published no
// address, or if the path to the node needs a tunnel.
func FixNotAdjacent(node netip.Addr) string {
	if !node.IsValid() {
		return "stellar check --all-nodes shows which node lacks an address or WireGuard"
	}
	return fmt.Sprintf("ip route get %s shows the route; let the node advertise an address on a common link, there: stellar agent config set advertise ADDRESS && %s", node, FixRestart)
}

// FixRouterNotAdjacent returns the fix for an infrastructure router that shares no link with this node.
func FixRouterNotAdjacent(router netip.Addr) string {
	return fmt.Sprintf("ip route get %s shows the route; name an address that the router has on a link of this node", router)
}

// FixDuplicate is for an address that several machines have.
func FixDuplicate(a netip.Addr, link string) string {
	return fmt.Sprintf("find the other machine by its MAC address and give it another IP address: arping -D -I %s %s", link, a)
}

// FixPeer is for a node that does not answer at all.
func FixPeer(node string) string {
	return fmt.Sprintf("start the machine, or on node %s: stellar check", node)
}

// FixPeerAgent returns the fix for a node whose machine is reachable but whose agent does not answer.
func FixPeerAgent(node string) string {
	return fmt.Sprintf("on node %s: %s; stellar check", node, FixRestart)
}

// FixUplinkMTU returns the fix for a container whose MTU exceeds the MTU of the host's uplink.
func FixUplinkMTU(uplink string, uplinkMTU int, who string, mtu int) string {
	return fmt.Sprintf("ip link set %s mtu %d, if the network supports it; or restart %s, which then gets %d unless mtu is configured", uplink, mtu, who, uplinkMTU)
}

// FixPathMTU is for a path between nodes that loses packets above mtu.
func FixPathMTU(mtu int) string {
	return fmt.Sprintf("on every node: stellar agent config set mtu %d && %s, and restart the containers", mtu, FixRestart)
}

// FixPacketsLost returns the fix for unanswered probes to another node, when no local cause was found.
func FixPacketsLost(node string) string {
	return fmt.Sprintf("on node %s: stellar check; if that finds no cause, look at the firewalls between the machines, and at a provider's check of source addresses", node)
}

// FixNotProbed is for a node that cannot make a temporary endpoint.
func FixNotProbed(node string) string {
	return fmt.Sprintf("on node %s: stellar status; if a network is full there, remove its stopped containers", node)
}

// FixDockerNames returns the fix for a Docker container that cannot resolve the cluster's DNS names.
func FixDockerNames(container string) string {
	return "if the container has flushed its own nftables rules: docker restart " + container + "; else: systemctl restart stellar-dns"
}

// FixDockerStopped returns the fix for a Docker container that has exited or keeps restarting.
func FixDockerStopped(container string) string {
	return "docker logs --tail 20 " + container + " shows why it has ended; to start it: docker start " + container
}
