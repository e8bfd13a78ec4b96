package api

// RestoreOptions say how a snapshot is restored.
type RestoreOptions struct {
	DryRun bool `json:"dryRun"` // change nothing
	// Exact takes the snapshot's grants, records, settings and network attributes even where the
	// cluster's are newer.
	Exact bool `json:"exact"`
}

// RestoreReport is what a restore did, or would do.
type RestoreReport struct {
	Restored
	RestoreOptions
	Differences []RestoreDifference `json:"differences"`       // by kind and name
	Omitted     int                 `json:"omitted,omitempty"` // differences that did not fit the answer
}

// RestoreDifference is an object that is not the same in the snapshot, before the restore and
// after it. An empty value means that the object does not exist.
type RestoreDifference struct {
	Kind     string `json:"kind"` // client, grant, network, node, port, record, reservation, setting or token
	Name     string `json:"name"`
	Snapshot string `json:"snapshot"`
	Before   string `json:"before"`
	After    string `json:"after"`
}
