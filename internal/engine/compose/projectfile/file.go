// Package projectfile is the file in which a node keeps its share of compose projects. The agent writes it.
// `stellar compose` reads it while the agent is down, so that it starts no service of another machine then.
package projectfile

import (
	"path/filepath"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/ipam"
)

// Name is that of the file in the data directory.
const Name = "projects.json"

// File is its content.
type File struct {
	// Projects are this node's placements, the one that changed last at the end. They overrule the replicated ones.
	Projects []api.Placement `json:"projects"`
	// Former are the subnets that this node had in the networks that it has left, the latest at the end.
	Former []ipam.SubnetKey `json:"former,omitempty"`
}

// Read returns an error that wraps fs.ErrNotExist if the node has recorded nothing yet.
func Read(dataDir string) (f File, err error) {
	err = atomicfile.ReadJSON(filepath.Join(dataDir, Name), &f)
	return f, err
}

// Write replaces the file.
func (f File) Write(dataDir string) error {
	return atomicfile.WriteJSON(filepath.Join(dataDir, Name), f)
}
