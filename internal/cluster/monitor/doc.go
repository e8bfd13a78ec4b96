// Package monitor finds out which of the other nodes' machines are alive. DNS answers, tunnels, the
// choice of the relay, `node ls` and `check` all read its Snapshot.
//
// A node has one Monitor. It runs in the DNS process, so it outlives the agent; while there is no
// such process, the agent runs it. The agent says whom to probe (Target) and from whom the tunnel
// has received packets; the DNS server says whose containers matter.
//
// A probe is a TCP connect, which needs no privilege and no agent at the other end: a refusal is
// an answer. The problems that shape the rest:
//   - A firewall may drop all probes. So a peer that has never answered one is unknown, not dead.
//   - Probes cost traffic on a metered line. So they are frequent only while DNS answers depend on
//     them, and a received packet replaces a probe.
//   - A relay that dies silences the peers behind it. So their silence proves their death only once
//     the relay has answered during it.
//
// All times are monotonic.
package monitor
