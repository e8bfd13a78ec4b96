package ipam

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
)

// placementLevel is the Level that introduced Placement, UpProject.Former and CreateNetwork.Docker.
const placementLevel = 4

// maxServiceList is the maximum length of a list in a Placement, in bytes.
const maxServiceList = 8192

// Placement records which services of a compose project are assigned to a node, whether or not they are running.
// Services, Named, Volumes and Uses are comma-separated lists. Removing the node deletes its placements.
type Placement struct {
	Node     NodeID `json:"node"`
	Project  string `json:"project"`
	Joined   bool   `json:"joined,omitempty"` // the project is, or was, on other nodes too
	Services string `json:"services,omitempty"`
	Named    string `json:"named,omitempty"`   // the services that the user named explicitly, without their dependencies
	Volumes  string `json:"volumes,omitempty"` // the services that keep data in a volume
	Uses     string `json:"uses,omitempty"`    // other projects whose networks this project uses on the node
}

type placementKey struct {
	Node    NodeID
	Project string
}

func comparePlacementKeys(a, b placementKey) int {
	return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Project, b.Project))
}

func (p Placement) key() placementKey { return placementKey{p.Node, p.Project} }

func (p Placement) empty() bool { return p == Placement{Node: p.Node, Project: p.Project} }

func (p Placement) lists() [4]string { return [...]string{p.Services, p.Named, p.Volumes, p.Uses} }

func (p Placement) validate() error {
	for _, list := range p.lists() {
		if !plainText(list, maxServiceList) {
			return fmt.Errorf("%w: services of project %.64q: use plain names, and at most %d bytes for all", ErrInvalid, p.Project, maxServiceList)
		}
	}
	return checkProjectName(p.Project)
}

// Placements returns the placements of all nodes, sorted by node and project.
func (s *State) Placements() iter.Seq[Placement] {
	return func(yield func(Placement) bool) {
		for _, p := range s.placements.all() {
			if !yield(p) {
				return
			}
		}
	}
}

// placementsOf returns the placements of one node.
func (t *tables) placementsOf(id NodeID) (list []Placement) {
	for k, p := range t.placements.from(placementKey{Node: id}) {
		if k.Node != id {
			break
		}
		list = append(list, p)
	}
	return list
}

// SetPlacement replaces a node's Placement for a project. If only Node and Project are set, it deletes the placement.
type SetPlacement struct{ Placement }

func (c SetPlacement) apply(t *tx) Result {
	if err := c.validate(); err != nil {
		return Result{Err: err}
	}
	node, err := t.member(c.Node)
	if err != nil {
		return Result{Err: err}
	}
	switch old, exists := t.placements.get(c.key()); {
	case old == c.Placement || !exists && c.empty():
		return Result{}
	case c.empty():
		t.placements.delete(c.key())
	default:
		t.placements.set(c.key(), c.Placement)
	}
	t.emit(NodePut{node})
	return Result{}
}

func (c SetPlacement) checkSizes() error {
	errs := []error{checkProjectSizes(c.Node, c.Project, nil)}
	for _, list := range c.lists() {
		errs = append(errs, checkSize("list of services", list, maxServiceList))
	}
	return errors.Join(errs...)
}

// growth exists only to make Envelope.Grows return true, so that State.Admit is called for this command. It returns nil
// because placements have no cluster-wide limit. Admit checks the per-node limit MaxPlacements separately.
func (c SetPlacement) growth(*State) []growth { return nil }

func (e *encoder) placement(_ placementKey, p Placement) {
	e.text(string(p.Node))
	e.text(p.Project)
	e.bool(p.Joined)
	for _, list := range p.lists() {
		e.text(list)
	}
}

func (d *decoder) placement() (placementKey, Placement) {
	p := Placement{NodeID(d.text()), d.text(), d.bool(), d.text(), d.text(), d.text(), d.text()}
	return p.key(), p
}

// checkPlacements verifies that each placement is valid and belongs to a current member.
func (t *tables) checkPlacements() error {
	for _, p := range t.placements.all() {
		n, ok := t.nodes.get(p.Node)
		isMember := ok && !n.Removed
		valid := !p.empty() && p.validate() == nil
		if !isMember || !valid || t.cluster.Level < placementLevel {
			return fmt.Errorf("services of project %.64q on node %.40q at level %d", p.Project, p.Node, t.cluster.Level)
		}
	}
	return nil
}
