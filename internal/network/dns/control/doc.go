// Package control defines the protocol of the DNS server's local control socket, and provides the Client that the agent and
// the CLI use. During an upgrade, the client and the server may run different releases. Start with protocol.go.
package control
