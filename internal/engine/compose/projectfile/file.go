// Package projectfile reads and writes the file that records which compose services belong to this node. The agent
// writes the file. `stellar compose` reads the file while the agent is down, to avoid starting another machine's
// services.
package projectfile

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
	// Former lists the subnets that this node held in networks that it has since left, oldest first.
	Former []ipam.SubnetKey `json:"former,omitempty"`
	// Adopted lists the services that the agent recorded automatically when their containers started on this node. A
	// service is dropped from the list when a user names it in a command.
	Adopted []Service `json:"adopted,omitempty"`
	// Strays lists the containers that started here although their service keeps its data on another machine. An entry
	// stays even if the service is removed from the other machine. To clear the entry, the user must assign the service
	// to this machine, as with `stellar compose up SERVICE`.
	Strays []Stray `json:"strays,omitempty"`
	// Unrelated lists the local projects that are independent of a multi-machine project with the same name.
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

// Project returns the record of which services of the named project belong to this node. If there is no record, the
// result contains only the project's name.
func (f File) Project(name string) api.Placement {
	if i := slices.IndexFunc(f.Projects, func(p api.Placement) bool { return p.Project == name }); i >= 0 {
		return f.Projects[i]
	}
	return api.Placement{Project: name}
}

// HasStrayOf reports whether f.Strays lists a container of the given service.
func (f File) HasStrayOf(project, service string) bool {
	return slices.ContainsFunc(f.Strays, func(s Stray) bool { return s.Project == project && s.Name == service })
}

// IsStray reports whether the container with this ID is listed as having started here although its service keeps its
// data on another machine.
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
