// Package projectfile is the file in which a node keeps its share of compose projects. The agent writes it.
// `stellar compose` reads it while the agent is down, so that it starts no service of another machine then.
package projectfile

import (
	"path/filepath"
	"slices"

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
	// Adopted are the services that the agent has recorded because they started here, and that no user has named since.
	Adopted []Service `json:"adopted,omitempty"`
	// Strays stay stray copies until a user accepts them, even if their service leaves the other machine.
	Strays []Stray `json:"strays,omitempty"`
	// Unrelated are the projects that only share their name with a project that other machines have joined.
	Unrelated []string `json:"unrelated,omitempty"`
}

// Service names a compose service.
type Service struct {
	Project string `json:"project"`
	Name    string `json:"service"`
}

// Stray is a container whose service keeps its data on another machine.
type Stray struct {
	Service
	Container string `json:"container"` // its ID
}

// Clone returns a copy whose top-level lists the caller may modify.
func (f File) Clone() File {
	return File{slices.Clone(f.Projects), slices.Clone(f.Former), slices.Clone(f.Adopted), slices.Clone(f.Strays), slices.Clone(f.Unrelated)}
}

// Project returns this node's placement of a project. If there is none, only the field Project is set.
func (f File) Project(name string) api.Placement {
	if i := slices.IndexFunc(f.Projects, func(p api.Placement) bool { return p.Project == name }); i >= 0 {
		return f.Projects[i]
	}
	return api.Placement{Project: name}
}

// HasStrayOf reports whether a service has had a stray copy on this node that no user has accepted.
func (f File) HasStrayOf(project, service string) bool {
	return slices.ContainsFunc(f.Strays, func(s Stray) bool { return s.Project == project && s.Name == service })
}

// IsStray reports whether the container with this ID is a stray copy.
func (f File) IsStray(container string) bool {
	return slices.ContainsFunc(f.Strays, func(s Stray) bool { return s.Container == container })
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
