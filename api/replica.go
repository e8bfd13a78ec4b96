package api

// ReplicaState says how current a node's copy of the replicated state is. The words are stable.
type ReplicaState string

const (
	// ReplicaCurrent means that the replica has caught up, and that the node is in contact with a leader.
	ReplicaCurrent ReplicaState = "current"
	// ReplicaLeaderless means that the replica has caught up since the agent started, but that no leader answers now. It
	// lacks whatever a majority has decided since the node lost contact.
	ReplicaLeaderless ReplicaState = "leaderless"
	// ReplicaNotCaughtUp means that no leader has answered since the agent started. The replica has the nodes, subnets,
	// networks and settings from before that start. Its leases may be a day older.
	ReplicaNotCaughtUp ReplicaState = "not-caught-up"
)
