// Package network has no code. It groups the packages for named networks, peer reachability, forwarded ports and DNS. They
// may import the cluster packages, netsetup and routes, but not containerd or the agent.
//
// Except for the DNS server and its clients, they run in the agent. Start with networks/manager.go.
package network
