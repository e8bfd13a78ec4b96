// Package dns has no code, and gives an overview of how container names are resolved. Each node builds a zone from the
// replicated state and from the nodes' own reports, and runs a DNS server for its containers.
//
//	own endpoints → Announcer → Report ↘
//	          state, or the saved zone → Feeder (in the agent) → socket → Server: Zone, queries
//	   without a leader, peers' Reports ↗
//
// The code is in four packages. Start with zone/zone.go.
//   - zone has the names and the lookups, and does no I/O;
//   - server runs in the process of `stellar dns serve`;
//   - feeder runs in the agent;
//   - control has the protocol of the server's local socket, and its client.
//
// A node is authoritative only for the addresses in its own subnets. Names are never removed just because information is
// missing. The saved zone is used until the replicated state is at least as new. An endpoint keeps its previous names and
// readiness until the agent has read its labels and probed its port.
//
// The server runs in a separate process and saves the zone to disk, so that queries keep working while the agent is down or
// being upgraded. Changes to hosts and records are sent and applied incrementally.
//
// The server gives these guarantees:
//   - An existing name never gets NXDOMAIN. While the agent is not keeping the zone up to date, an unknown name gets REFUSED
//     instead, and a missing record type gets NODATA.
//   - A short name resolves to an address in one of the client's own networks.
//   - A container has AAAA records only if it has opted in and has an IPv6 address.
//   - The TTL is 0, so that no client caches an address after its container is gone.
//   - A running container keeps its names, even if the agent stops. Docker's health status and the server's peer monitor
//     only affect which replicas are returned; see zone.Rank.
//   - A name means its nearest owner, and never passes to a namesake while that owner is stopped; see zone/meaning.go.
//   - Other names are forwarded to the host's resolvers in order. A resolver is queried only if the earlier resolvers have
//     failed, are slow, or are known not to answer.
//   - Queries are not forwarded for a container whose networks are unknown or all internal.
//   - Only this node, its containers and its laptop clients get answers, and no client can starve the others. The node's own
//     queries are answered only from the zone, which prevents a forwarding loop with the host's resolver.
package dns
