// Package service groups the API's backends for attachments, endpoints, leases, clients, settings
// and the event feed, and has the Parts that backends share. Its packages may know the agent, the cluster and networks, but not diagnostics.
package service
