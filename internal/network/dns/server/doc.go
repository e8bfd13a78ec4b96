// Package server implements a node's DNS server. It answers queries from a zone.Zone, saves that zone, and forwards other
// queries. It runs in the unprivileged process of `stellar dns serve`. Start with server.go.
package server
