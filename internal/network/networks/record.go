package networks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/engine/compose/projectfile"
	"stellar.io/stellar/ipam"
)

// publishTimeout bounds how long a command waits for the other nodes to learn of its change.
const publishTimeout = 2 * time.Second

// projectRecord has the services that the user has chosen for this node. Its file counts, because it
// changes without a leader and outlasts a restore. A node without the file has those of the replicated state.
type projectRecord struct {
	node ipam.NodeID
	dir  string

	mu   sync.Mutex        // guards file, and is held while it is written
	file *projectfile.File // nil: there is none; never modified
}

func (r *projectRecord) load() error {
	f, err := projectfile.Read(r.dir)
	if err == nil {
		r.file = &f
	} else if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// read returns the content, which the caller must not modify.
func (r *projectRecord) read(plan Plan) projectfile.File {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.current(plan)
}

// current is read for a caller that holds mu.
func (r *projectRecord) current(plan Plan) (f projectfile.File) {
	if r.file != nil {
		return *r.file
	}
	for _, p := range plan.Placements {
		if p.Node == r.node {
			f.Projects = append(f.Projects, recordedPlacement(p.Placement))
		}
	}
	return f
}

// update saves what change makes of a copy of the content. It writes nothing if the file has that content. A machine that
// replaces another has its services only in the replicated state, and needs the file for `stellar compose` without an agent.
func (r *projectRecord) update(plan Plan, change func(*projectfile.File) error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	was := r.current(plan)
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

// change saves a command's change.
func (r *projectRecord) change(plan Plan, c api.PlacementChange) error {
	return r.update(plan, func(f *projectfile.File) error {
		if err := r.apply(f, plan, c); err != nil {
			return err
		}
		f.Strays = slices.DeleteFunc(f.Strays, func(s projectfile.Stray) bool { return s.Project == c.Project && slices.Contains(c.Add, s.Name) })
		f.Adopted = slices.DeleteFunc(f.Adopted, func(s projectfile.Service) bool {
			own := f.Project(s.Project)
			return !slices.Contains(own.Services, s.Name) || slices.Contains(own.Named, s.Name)
		})
		return nil
	})
}

// apply changes a project's placement in f. Beyond the limit it forgets the oldest project that has
// never left this machine, and is down.
func (r *projectRecord) apply(f *projectfile.File, plan Plan, c api.PlacementChange) error {
	was := f.Project(c.Project)
	now := changedPlacement(was, c)
	if err := (ipam.Envelope{Commands: []ipam.Command{r.command(now)}}).Validate(); err != nil || reflect.DeepEqual(now, was) {
		return err
	}
	f.Projects = slices.DeleteFunc(f.Projects, func(p api.Placement) bool { return p.Project == c.Project })
	if len(f.Projects) >= ipam.MaxPlacements {
		i := slices.IndexFunc(f.Projects, func(p api.Placement) bool {
			return (!p.Joined || len(p.Services) == 0) && !slices.ContainsFunc(plan.Networks, func(n Network) bool { return n.partOf(p.Project) })
		})
		if i < 0 {
			return api.Errorf(api.CodeExhausted, "too many compose projects on this node (maximum %d)", ipam.MaxPlacements).
				WithHint("remove one with `stellar compose down` and the names of all its services")
		}
		f.Projects = slices.Delete(f.Projects, i, i+1)
	}
	f.Projects = append(f.Projects, now)
	return nil
}

// changedPlacement is pure.
func changedPlacement(p api.Placement, c api.PlacementChange) api.Placement {
	if c.Replace {
		p.Services, p.Named, p.Volumes = nil, nil, nil
	}
	edit := func(list, remove, add []string) []string {
		list = slices.DeleteFunc(slices.Clone(list), func(name string) bool { return slices.Contains(remove, name) })
		return slices.Compact(slices.Sorted(slices.Values(append(list, add...))))
	}
	return api.Placement{
		Project: c.Project, Recorded: true, Joined: p.Joined || c.Joined, Uses: edit(p.Uses, nil, c.Uses),
		Services: edit(edit(p.Services, nil, c.Add), c.Remove, nil), Named: edit(p.Named, c.Remove, c.Named),
		Volumes: edit(edit(p.Volumes, c.Add, c.Volumes), c.Remove, nil), Removed: edit(p.Removed, c.Add, c.Remove),
		Source: cmp.Or(c.Source, p.Source),
	}
}

// left remembers this node's subnets in networks that it is about to leave.
func (r *projectRecord) left(plan Plan, networks []string) error {
	return r.update(plan, func(f *projectfile.File) error {
		f.Former = slices.DeleteFunc(f.Former, func(k ipam.SubnetKey) bool { return slices.Contains(networks, k.Network) })
		for _, name := range networks {
			f.Former = append(f.Former, plan.network(name).Subnet.SubnetKey)
		}
		f.Former = f.Former[max(0, len(f.Former)-ipam.MaxNetworks):]
		return nil
	})
}

func (r *projectRecord) command(p api.Placement) ipam.SetPlacement {
	join := func(list []string) string { return strings.Join(list, ",") }
	return ipam.SetPlacement{Placement: ipam.Placement{
		Node: r.node, Project: p.Project, Joined: p.Joined, Services: join(p.Services), Named: join(p.Named), Volumes: join(p.Volumes), Uses: join(p.Uses),
	}}
}

func recordedPlacement(p ipam.Placement) api.Placement {
	split := func(list string) []string { return slices.Sorted(slices.Values(ipam.SplitNames(list))) }
	return api.Placement{
		Project: p.Project, Recorded: true, Joined: p.Joined, Services: split(p.Services), Named: split(p.Named), Volumes: split(p.Volumes), Uses: split(p.Uses),
	}
}

// markJoined marks each of this node's projects that another node has joined, so that `stellar compose` knows of the
// join even without the agent. It lists a project as unrelated if other nodes have joined a different project of the
// same name. placements is Manager.Placements, which is called only if a joined project has the same name.
func (r *projectRecord) markJoined(plan Plan, placements func() []api.Placement) error {
	var joined, unrelated []string
	file := r.read(plan)
	placements = sync.OnceValue(placements)
	for _, own := range file.Projects {
		namesakeIsJoined := slices.ContainsFunc(plan.Placements, func(p Placement) bool { return p.Joined && p.Project == own.Project })
		switch {
		case own.Joined || !namesakeIsJoined:
		case len(file.PeersOf(own.Project, placements())) > 0:
			joined = append(joined, own.Project)
		default:
			unrelated = append(unrelated, own.Project)
		}
	}
	return r.update(plan, func(f *projectfile.File) error {
		for i, own := range f.Projects {
			f.Projects[i].Joined = own.Joined || slices.Contains(joined, own.Project)
		}
		f.Unrelated = unrelated
		return nil
	})
}

// unpublished returns the commands that make the replicated state agree with the record, removals first.
func (r *projectRecord) unpublished(plan Plan) (commands []ipam.Command) {
	own, published := r.read(plan).Projects, map[string]ipam.Placement{}
	for _, p := range plan.Placements {
		if p.Node != r.node {
			continue
		}
		if published[p.Project] = p.Placement; !slices.ContainsFunc(own, func(o api.Placement) bool { return o.Project == p.Project }) {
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

// publishPlacements tells the other nodes of this node's services. After a failure, such as without a leader or
// while a member is too old, the next call tries again.
func (m *Manager) publishPlacements(ctx context.Context, plan Plan) {
	ctx, cancel := context.WithTimeout(ctx, publishTimeout)
	defer cancel()
	err := m.projects.markJoined(plan, m.Placements)
	for _, c := range m.projects.unpublished(plan) {
		if proposeErr := m.cfg.Cluster.Propose(ctx, c); proposeErr != nil {
			err = proposeErr
			break
		}
	}
	if err != nil {
		m.cfg.Logger.Debug("the services of compose projects are not published yet", "err", err)
	}
}
