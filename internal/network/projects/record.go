package projects

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"reflect"
	"slices"
	"sync"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/internal/project/record"
	"stellar.io/stellar/ipam"
)

// store holds this node's record: the compose services that the user has assigned to the node.
//
// The record is kept in a local file, and copied to the replicated state. The file is authoritative, because it can be
// updated without a leader and survives the restore of a backup. If the file is missing, the store falls back to the
// replicated copy.
type store struct {
	node ipam.NodeID
	dir  string

	mu   sync.Mutex   // guards file, and is held during disk writes
	file *record.File // nil if no file exists; replaced, never modified
}

func (r *store) load() error {
	f, err := record.Read(r.dir)
	if err == nil {
		r.file = &f
	} else if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// read returns this node's record, which the caller must not modify.
func (r *store) read(view View) record.File {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.current(view)
}

// current is like store.read, but the caller must hold mu.
func (r *store) current(view View) (f record.File) {
	if r.file != nil {
		return *r.file
	}
	for _, p := range view.Published {
		if p.Node == r.node {
			f.Projects = append(f.Projects, project.Decode(p.Placement))
		}
	}
	return f
}

// update applies change to a copy of this node's record, and writes the result to disk if it differs.
//
// A replacement machine starts without a local file, and gets its record from the replicated state. In that case update
// writes the file even if nothing has changed, because `stellar compose` reads it while the agent is down.
func (r *store) update(view View, change func(*record.File) error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	was := r.current(view)
	now := was.Clone()
	if err := change(&now); err != nil {
		return err
	}
	isSaved := r.file != nil || len(was.Projects) == 0
	if isSaved && reflect.DeepEqual(now, was) {
		return nil
	}
	if err := now.Write(r.dir); err != nil {
		return fmt.Errorf("record this node's compose projects: %w", err)
	}
	r.file = &now
	return nil
}

// change applies placement changes to the record, and saves all of them or none.
func (r *store) change(view View, changes ...api.PlacementChange) error {
	return r.update(view, func(f *record.File) error {
		for _, c := range changes {
			if c.Forget {
				f.Forget(c.Project)
				continue
			}
			if err := r.apply(f, view, c); err != nil {
				return err
			}
			f.Strays = slices.DeleteFunc(f.Strays, func(s record.Stray) bool { return s.Project == c.Project && slices.Contains(c.Add, s.Name) })
			f.Adopted = slices.DeleteFunc(f.Adopted, func(s record.Service) bool {
				own := f.Project(s.Project)
				return !slices.Contains(own.Services, s.Name) || slices.Contains(own.Named, s.Name)
			})
		}
		return nil
	})
}

// apply updates a project's placement in f. If f is full, apply evicts the oldest project that is no longer needed. A
// project is still needed if it is up, or if other machines depend on its services.
func (r *store) apply(f *record.File, view View, c api.PlacementChange) error {
	was := f.Project(c.Project)
	now := project.Changed(was, c)
	if err := (ipam.Envelope{Commands: []ipam.Command{r.command(now)}}).Validate(); err != nil || reflect.DeepEqual(now, was) {
		return err
	}
	f.Projects = slices.DeleteFunc(f.Projects, func(p api.Placement) bool { return p.Project == c.Project })
	if len(f.Projects) >= ipam.MaxPlacements {
		i := slices.IndexFunc(f.Projects, func(p api.Placement) bool {
			return !project.RecordMatters(p) && !slices.Contains(view.WithSubnet, p.Project)
		})
		if i < 0 {
			return api.Errorf(api.CodeExhausted, "too many compose projects on this node (maximum %d)", ipam.MaxPlacements).
				WithHint("`stellar service ls` lists the projects; remove a deleted one with `stellar service forget PROJECT`")
		}
		f.Projects = slices.Delete(f.Projects, i, i+1)
	}
	f.Projects = append(f.Projects, now)
	return nil
}

func (r *store) command(p api.Placement) ipam.SetPlacement {
	return ipam.SetPlacement{Placement: project.Encode(r.node, p)}
}

// publishCommands returns the Raft commands that bring the replicated copy of this node's projects up to date. Commands
// that remove a project come first.
func (r *store) publishCommands(view View) (commands []ipam.Command) {
	own, published := r.read(view).Projects, map[string]ipam.Placement{}
	for _, p := range view.Published {
		if p.Node != r.node {
			continue
		}
		published[p.Project] = p.Placement
		if !slices.ContainsFunc(own, func(o api.Placement) bool { return o.Project == p.Project }) {
			commands = append(commands, r.command(api.Placement{Project: p.Project}))
		}
	}
	for _, p := range own {
		if c := r.command(p); c.Placement != cmp.Or(published[p.Project], r.command(api.Placement{Project: p.Project}).Placement) {
			commands = append(commands, c)
		}
	}
	return commands
}
