// Package feeder is the agent's side of DNS. The Announcer publishes this node's names. The Feeder sends the cluster's names
// to the DNS server. The RelayKeeper passes the DNS sockets of Docker containers to the DNS server. Start with feeder.go.
package feeder
