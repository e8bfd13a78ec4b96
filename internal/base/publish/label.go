package publish

// These conntrack labels mark connections to forwarded ports. ListenerLabel is set on the listening node, and
// TargetLabel on the container's node. Users refer to the numbers in their firewall rules, so they must not change.
// Higher numbers are in use by package uplinks and for Docker's leases.
const (
	ListenerLabel = 94
	TargetLabel   = 93
)
