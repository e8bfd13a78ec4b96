// Package network groups networks, the reachability of peers, and DNS. Its packages may know
// the cluster, netsetup and routes, but not containerd or the agent.
package network
