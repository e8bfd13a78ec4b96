// Package control defines the protocol of the DNS server's local socket. The agent and the commands
// use its Client and its probes. During an upgrade, the two ends may be of different releases.
package control
