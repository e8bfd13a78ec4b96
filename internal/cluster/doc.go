// Package cluster groups membership: joining, recovery, certificates, peer connections and
// failure detection. Its packages may know Raft, the API and routes, but no containers.
package cluster
