// Package zone holds the cluster's names and answers questions about them. It does no I/O. The DNS server keeps a Zone, and
// the agent describes its content with Updates. Start with zone.go.
package zone
