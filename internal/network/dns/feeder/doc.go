// Package feeder is the agent's side of DNS. The Announcer publishes this node's names, the Feeder sends
// the cluster's names to the DNS server, and the RelayKeeper passes it the sockets of Docker's containers.
package feeder
