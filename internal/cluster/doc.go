// Package cluster wires up a node's cluster membership. Its subpackages may use Raft,
// the API and routes, but no containers. From the top:
//
//	joining, recovery, routers, discovery, duplicates, admin  one concern each; none imports another
//	bootstrap                                                 tokens by the shared secret, for joining
//	membership                                                the core: identity, store, port, fence
//	peer, pki, candidates, monitor, backup                    connections, certificates, addresses, files
//
// The package runs in the agent. Start reading at cluster.go.
package cluster
