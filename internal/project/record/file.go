// Package record reads and writes the file that records which compose services belong to this node. The agent writes
// the file. `stellar compose` reads the file while the agent is down, to avoid starting another machine's services.
// Start reading in file.go.
package record

import (
	"path/filepath"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/ipam"
)

// Name is the file's name within the data directory.
const Name = "projects.json"

// File is the content of projects.json.
type File struct {
	// Projects lists this node's services for each project, with the most recently changed project last. These entries
	// take precedence over their copies in the replicated cluster state.
	Projects []api.Placement `json:"projects"`
	// Former lists the subnets that this node gave up when it left a network, oldest first.
	Former []ipam.SubnetKey `json:"former,omitempty"`
	// Adopted lists the services that the agent recorded automatically when their containers started on this node. A
	// service is dropped from the list when a user names it in a command.
	Adopted []Service `json:"adopted,omitempty"`
	// Strays lists the local containers that started on the wrong machine: their service's data is on another machine.
	//
	// To clear an entry, the user assigns the service to this machine, for example with `stellar compose up SERVICE`.
	// Removing the service from the other machine is not enough.
	Strays []Stray `json:"strays,omitempty"`
	// Unrelated lists the local projects that have the same name as a multi-machine project by coincidence.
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
	Container string `json:"container"` // the container's ID
}

// Clone returns a copy whose top-level lists the caller may modify.
func (f File) Clone() File {
	return File{slices.Clone(f.Projects), slices.Clone(f.Former), slices.Clone(f.Adopted), slices.Clone(f.Strays), slices.Clone(f.Unrelated)}
}

// Project returns the entry of f.Projects with this name. If there is no entry, only the name is set in the result.
func (f File) Project(name string) api.Placement {
	if i := slices.IndexFunc(f.Projects, func(p api.Placement) bool { return p.Project == name }); i >= 0 {
		return f.Projects[i]
	}
	return api.Placement{Project: name}
}

// hasStrayOf reports whether f.Strays lists a container of the given service.
func (f File) hasStrayOf(project, service string) bool {
	return slices.ContainsFunc(f.Strays, func(s Stray) bool { return s.Project == project && s.Name == service })
}

// IsStray reports whether f.Strays lists this container ID.
func (f File) IsStray(container string) bool {
	return slices.ContainsFunc(f.Strays, func(s Stray) bool { return s.Container == container })
}

// Read loads the file from dataDir. The error wraps fs.ErrNotExist if the node has recorded nothing yet.
func Read(dataDir string) (f File, err error) {
	err = atomicfile.ReadJSON(filepath.Join(dataDir, Name), &f)
	return f, err
}

// Write replaces the file.
func (f File) Write(dataDir string) error {
	return atomicfile.WriteJSON(filepath.Join(dataDir, Name), f)
}
