package compose

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/engine/compose/projectfile"
)

// Placements asks the agent which services each machine has. Without an answer, offline is set and the list has
// what the agent has saved of this machine; err then says why that cannot be read.
func Placements(ctx context.Context, env *engine.Env, cl *client.Client) (all []api.Placement, offline bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, engine.CallTimeout)
	defer cancel()
	if all, err = cl.Placements(ctx); err == nil {
		return all, false, nil
	}
	file, err := projectfile.Read(env.DataDir())
	for i := range file.Projects {
		file.Projects[i].Local = true
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return file.Projects, true, err
}

// AnySplit reports whether one of this machine's projects may be on several machines.
func AnySplit(all []api.Placement) bool {
	return slices.ContainsFunc(all, func(own api.Placement) bool {
		return own.Local && (own.Joined || slices.ContainsFunc(all, func(p api.Placement) bool { return !p.Local && p.Project == own.Project }))
	})
}

// Locate sets Share from the result of Placements. A project of an earlier release has the services that have containers here.
func (c *Cluster) Locate(ctx context.Context, all []api.Placement, offline bool) error {
	c.Share = newShare(c.Plan, c.Line, all)
	if c.Share.offline = offline; c.Share.own.Recorded || !c.Share.Split() && !c.Line.Creates() && c.Line.Verb != "down" && c.Line.Verb != OverrideVerb {
		return nil
	}
	existing, err := c.Services(ctx)
	c.Share.own.Services = slices.Compact(slices.Sorted(slices.Values(existing)))
	return err
}

// Select returns the services that a command which creates containers starts on this machine. It tells the user
// about the others, and on a terminal asks before it starts a second copy of a service with a volume.
func (c *Cluster) Select() ([]string, error) {
	d, err := c.Share.decide()
	if err != nil {
		return nil, err
	}
	for _, note := range d.notes {
		c.Env.Say("%s", note)
	}
	for _, warning := range d.warnings {
		c.Env.Warn("%s", warning)
	}
	if len(d.copies) > 0 && !c.Line.Switch("dry-run") {
		if err := c.Env.Confirm("start a second copy of " + strings.Join(d.copies, ", ")); err != nil {
			return nil, err
		}
	}
	c.change, c.Share.own.Services = d.change, slices.Compact(slices.Sorted(slices.Values(slices.Concat(c.Share.own.Services, d.change.Add))))
	return d.services, nil
}

// Record saves the result of Select, after Create. It warns of a --join that has found nothing.
func (c *Cluster) Record(ctx context.Context, cl *client.Client) error {
	if c.Line.Switch("join") && !c.Share.Split() && len(c.change.Uses) == 0 {
		var others []string
		for _, p := range c.Share.all {
			if p.Project != c.Plan.Project && (len(p.Services) > 0 || p.Up) {
				others = append(others, p.Project+" on "+p.Node)
			}
		}
		c.Env.Warn("--join: no other machine has the project %s, so it is only here. Other projects: %s. A project is named after its folder; -p chooses another name",
			c.Plan.Project, cmp.Or(strings.Join(others, ", "), "none"))
	}
	return c.save(ctx, cl, c.change)
}

// save fails only for a project on several machines. Any other works without its record.
func (c *Cluster) save(ctx context.Context, cl *client.Client, change api.PlacementChange) error {
	if change.Project == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), engine.CallTimeout)
	defer cancel()
	if err := cl.ChangePlacement(ctx, change); err != nil && c.Share.Split() && api.CodeOf(err) != api.CodeConflict { // a conflict: the agent is too old
		return err
	}
	return nil
}

// forget removes the services of `down SERVICE…` from this machine. For a project of an earlier
// release it first records the services that have had containers.
func (c *Cluster) forget(ctx context.Context, cl *client.Client, services []string) {
	own := c.Share.own
	change := api.PlacementChange{Project: c.Plan.Project, Joined: c.Share.Split(), Remove: slices.DeleteFunc(slices.Clone(services), func(name string) bool { return !c.Share.has(name) })}
	if !own.Recorded {
		change.Add = own.Services
	}
	if len(change.Add)+len(change.Remove) == 0 && (own.Joined || !own.Recorded || !change.Joined) {
		return
	}
	err := c.save(ctx, cl, change)
	switch list := strings.Join(change.Remove, ", "); {
	case list == "":
	case err != nil:
		c.Env.Warn("this machine still has %s, and the next `up` starts that again; repeat this command when the agent runs: %v", list, err)
	default:
		c.Share.own.Services = slices.DeleteFunc(slices.Clone(own.Services), func(name string) bool { return slices.Contains(services, name) })
		c.Env.Say("This machine no longer has %s.", list)
	}
}

// Explain serves the verbs that create no containers. It says where the other services are. It returns an error if the
// verb needs a container, and all services that the command line names are on other machines.
func (c *Cluster) Explain(ctx context.Context) error {
	s, verb := c.Share, c.Line.Verb
	named := s.inFile(c.Line.Services())
	remote := slices.DeleteFunc(slices.Clone(named), func(name string) bool { return s.has(name) || s.machinesOf(name) == "" })
	if len(remote) == 0 || !slices.Contains([]string{"logs", "exec", "restart", "start", "port", "top", "attach"}, verb) || len(remote) < len(named) {
		if line := s.elsewhere(); line != "" && (len(named) == 0 || len(remote) > 0) {
			c.Env.Say("%s", line)
		}
		return nil
	}
	if here, err := c.Services(ctx); err != nil || slices.Contains(here, remote[0]) { // started without Stellar
		return err
	}
	return api.Errorf(api.CodeNotFound, "service %s is on %s, not on this machine", remote[0], s.machinesOf(remote[0])).WithHint("type the command there, in the project's folder")
}

// ForgetDeleted serves `down SERVICE…` for services that this machine has recorded, but that have neither an entry in
// the file nor a container. The engine would reject their names, and DNS reserves the names while they are recorded.
// It reports whether it has served the command.
func (c *Cluster) ForgetDeleted(ctx context.Context, cl *client.Client) bool {
	named := c.Line.Args
	if len(named) == 0 || slices.ContainsFunc(named, func(name string) bool { return c.Plan.Has(name) || !c.Share.has(name) }) {
		return false
	}
	existing, err := c.Services(ctx)
	if err != nil || slices.ContainsFunc(named, func(name string) bool { return slices.Contains(existing, name) }) {
		return false
	}
	c.forget(ctx, cl, named)
	return true
}
