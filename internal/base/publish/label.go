package publish

// The conntrack labels of connections to forwarded ports: on the node that listens, and on the container's node.
// Users' firewalls name them, so they must not change. They lie below the labels of package uplinks and that of
// Docker's leases.
const (
	ListenerLabel = 94
	TargetLabel   = 93
)
