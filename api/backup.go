package api

// RestoreSpec holds the options for restoring a server from a cluster backup.
type RestoreSpec struct {
	DataDir string // if set, the restore fails unless the agent uses this data directory
	Force   bool   // restore although another server leads the cluster
}

// RestoredServer is the result of restoring a server from a cluster backup.
type RestoredServer struct {
	Cluster    string   `json:"cluster"`
	Node       string   `json:"node"`
	Address    string   `json:"address"` // the address at which other nodes reach the server
	Generation uint64   `json:"generation"`
	Warnings   []string `json:"warnings"`
	// Leader identifies another server that still leads the cluster. It is set if the restore was refused for that
	// reason. RestoreSpec.Force overrides the refusal.
	Leader string `json:"leader,omitempty"`
}
