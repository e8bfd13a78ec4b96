// Package monitor detects which of the other nodes' machines are alive. DNS answers, tunnels, the choice of the relay,
// `node ls` and `check` all read its Snapshot. Start reading at monitor.go.
//
// Each node has one Monitor. It runs in the DNS server's process, so that it outlives the agent, or in the agent if
// there is no such process. The agent supplies the peers to probe and reports received tunnel packets. The DNS server
// reports which peers its answers depend on.
//
// A probe is a TCP connection attempt. A refused connection counts as an answer, so probes need neither privileges nor
// a running agent on the peer. A probe goes to the peer's address in its own subnet, which a fresh installation at the
// peer's host address lacks.
//
// A firewall may drop all probes, so a peer that has never answered is unknown rather than dead. Probes cost traffic on
// metered links, so they are frequent only while DNS answers depend on them, and a received packet replaces a probe. A
// dead relay makes the peers behind it unreachable, so those peers count as down only if the relay still answers.
//
// All times are monotonic.
package monitor
