package api

// RestoreOptions say how a snapshot is restored.
type RestoreOptions struct {
	DryRun bool `json:"dryRun"` // report the differences without restoring
	// Exact restores the snapshot's grants, DNS records, settings and network attributes even if the cluster has newer
	// versions.
	Exact bool `json:"exact"`
}

// RestoreReport describes the effect of a restore or of a dry run.
type RestoreReport struct {
	Restored
	RestoreOptions
	Differences []RestoreDifference `json:"differences"`       // sorted by kind and name
	Omitted     int                 `json:"omitted,omitempty"` // the number of differences that did not fit into the response
}

// RestoreDifference compares three values of one object: in the snapshot, before the restore, and after the restore. It
// is reported only if the values are not all equal. An empty value means that the object does not exist.
type RestoreDifference struct {
	Kind     string `json:"kind"` // client, grant, network, node, port, record, reservation, setting or token
	Name     string `json:"name"`
	Snapshot string `json:"snapshot"`
	Before   string `json:"before"`
	After    string `json:"after"`
}
