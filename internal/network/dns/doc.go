// Package dns answers what containers are called: a zone that follows from the replicated
// state and the nodes' own reports, and a DNS server for the containers of one node.
//
//	own endpoints → Announcer → Report ↘
//	          state, or the saved zone → Feeder (in the agent) → socket → Server: Zone, queries
//	   without a leader, peers' Reports ↗
//
// The code is in four packages:
//   - zone has the names and the lookups, and does no I/O;
//   - server runs in the process of `stellar dns serve`;
//   - feeder runs in the agent;
//   - control has the protocol of the server's local socket, and its client.
//
// A node is the authority for the addresses in its subnets, and for no others. Missing knowledge
// removes nothing: the saved zone gives way only to a state that is at least as new, and an
// endpoint keeps its names and readiness until its labels are read and its port is probed.
//
// The server is a process of its own. It keeps the last zone, on disk too, so that nobody who
// asks notices that the agent has died, is stopped or is being upgraded. A changed host or record
// is sent, applied and saved alone.
//
// It promises:
//   - a name that lives is never denied: NXDOMAIN is said only while the agent tells what is
//     new. Until then what the zone lacks is REFUSED, and a type that a name lacks is NODATA;
//   - a short name leads to an address in one of the asker's own networks;
//   - a container has AAAA records only if it asks for them and has the address;
//   - TTL 0: nobody keeps an address longer than its container has it;
//   - a running container keeps its names. Docker's health status and the peer monitor, which runs
//     in the server, only choose among replicas; see zone.Rank. A stopped agent removes no names;
//   - a service of the asker's compose project hides the namesakes in other projects;
//   - other names go to the host's own resolver, in its order: a server is asked only when
//     those before it have failed, are late or are known to be silent;
//   - no query goes there from a container whose networks are all internal, or are not known;
//   - only this node, its containers and its clients are answered, and none can keep the others
//     from it. The node gets the zone alone, so its resolver cannot loop with the server.
package dns
