// Package service groups the API backends for attachments, endpoints, leases, clients, settings and the event feed.
// They may import the agent, cluster and network packages, but not diagnostics.
//
// The backends run in the agent. Start reading at parts.go, which defines the components that they share.
package service
