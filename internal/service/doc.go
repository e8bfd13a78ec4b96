// Package service groups the API's backends for attachments, endpoints, leases, clients, settings
// and the event feed. Its packages may know the agent, the cluster and networks, but not diagnostics.
package service
