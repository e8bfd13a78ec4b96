// Package noderules decides which firewall rules a node has. The agent runs it: package netsetup describes the node
// in a [Node], the pure function [Build] turns that into nftables tables, and a [Writer] keeps them in the kernel.
// Read build.go first. The folder testdata shows the result for several nodes. Its files typical-* have all rules that
// a packet passes on a Docker host with a tunnel and a forwarded port: the host's, iptables' and a container's.
//
// # A packet's path
//
// A packet from a container to another machine, or in the other direction, passes these checks:
//
//  1. On a bridge, and again in the IP chain "prerouting", the source filter drops a container's packet unless it has
//     that container's MAC and IP address (source.go). Packets from a peer that must use the tunnel are dropped unless
//     they came through the tunnel (tunnel.go). Both checks precede connection tracking.
//  2. Before destination NAT, internal networks are kept from foreign DNS servers (dns.go). The listener of a forwarded
//     port applies its allow-list (forwardclients.go, forwardvisitors.go), and the container's node admits the clients (forwardtarget.go).
//  3. Destination NAT translates a lease to the address that Docker has assigned (dockernat.go), and a forwarded or
//     published port to its container (forwardlistener.go, published.go).
//  4. After destination NAT, a reply gets a mark if it must leave by a certain interface (replies.go, forwardtarget.go).
//  5. The chain "forward" first keeps the uplinks that Stellar has opened from forwarding other traffic (transit.go).
//     An exit node decides on its clients' packets before that (exitnode.go).
//     The chain then accepts a packet that has nothing to do with Stellar, drops a packet that would bypass the tunnel, and
//     accepts a packet inside one network (shortcut.go).
//  6. Every other packet passes the remaining checks of that chain: WireGuard clients stay in the cluster (clients.go),
//     Docker's bridges use their own addresses (docker.go), outside sources need --allow-from (ingress.go), traffic
//     between networks needs a grant (isolation.go), and a second interface leads only to containers (secondary.go).
//     No container reaches a WireGuard client (clients.go), another node's own addresses through the tunnel
//     (nodeaccess.go), or another node's agent (agent.go).
//  7. The host's own rules follow, because an accept ends only Stellar's chain. If iptables drops by default, it gets
//     an exception after the user's rules, which a packet without a cluster address leaves at once (iptables.go).
//  8. Source NAT translates Docker's address to the lease, or masquerades a packet that leaves the cluster (egress.go).
//  9. On Docker's bridges, a pin drops the packet if Docker has given its destination to another container (pin.go).
//
// A packet for the host itself passes the chain "input" in place of steps 5 to 9. That chain protects the agent's
// ports and the DNS server, and checks only the packets to their addresses and ports (input.go), and those of
// secondary endpoints (secondary.go).
//
// No check accepts a packet merely because its connection is established. Revoking access therefore ends open connections.
//
// # Adding a check
//
// Entering a base chain costs more than several rules, so a hook gets a further base chain only if a rule must run on
// the other side of connection tracking, NAT or iptables. Checks share their base chain. A check must therefore drop
// or return, because an accept would skip the later checks. The exceptions are the shortcuts, and three checks that
// build.go marks. A new check in "forward" must either precede the shortcuts or add its condition to them. A new
// check in "input" needs a guard for its address or port.
//
// A rule's comment says what the rule does, and begins with the verb: "accept" ends the base chain, whereas "pass" and
// "skip" end one check. Inspect and the tables inside containers recognise a rule by its comment.
//
// # Other tables
//
// [PublishedTables], [ExitTables] and [BlockedTable] return the host tables that are written separately; package layout says why.
// container.go has the tables that netsetup writes inside containers, and exitguest.go has the tables of package exitlock.
package noderules
