package api

// RestoreSpec are the options of restoring a server from a cluster backup.
type RestoreSpec struct {
	DataDir string // if set, an agent with another data directory refuses
	Force   bool   // restore although another server leads the cluster
}

// RestoredServer is the result of restoring a server from a cluster backup.
type RestoredServer struct {
	Cluster    string   `json:"cluster"`
	Node       string   `json:"node"`
	Address    string   `json:"address"` // node-to-node
	Generation uint64   `json:"generation"`
	Warnings   []string `json:"warnings"`
	// Leader, if set, is the server that still leads the cluster. Nothing was changed then:
	// that takes RestoreSpec.Force.
	Leader string `json:"leader,omitempty"`
}
