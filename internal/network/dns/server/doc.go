// Package server is the DNS server of one node. It runs in a process of its own without privileges,
// answers from a zone.Zone, saves that zone, and forwards other queries.
package server
