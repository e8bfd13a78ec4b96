package compose

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"reflect"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/engine/compose/projectfile"
	"stellar.io/stellar/internal/engine/docker/dockerstate"
	"stellar.io/stellar/ipam"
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
	c.Share.own.Services = filter(union(existing), c.Share.inherits)
	return err
}

// ReadProfiles loads the services of all profiles into Share. If that fails, as when a disabled profile has errors,
// Share keeps only the services that were loaded for the command.
func (c *Cluster) ReadProfiles(ctx context.Context) {
	if whole, enabled, err := c.ReadWhole(ctx); err == nil {
		c.Share.whole, c.Share.enabled, c.Share.wholeKnown = whole, enabled, true
	}
}

// maySplit reports whether the project is on several machines, or the command may leave services to another machine.
// Only such a project is worth further calls of compose.
func (c *Cluster) maySplit(ctx context.Context, cl *client.Client) bool {
	if c.Share.Split() {
		return true
	}
	// Docker prints only the named services and their dependencies, while nerdctl prints all enabled services.
	seesOnlyNamed := len(c.Line.Services()) > 0 && c.Namespace == dockerstate.Namespace
	seesPart := seesOnlyNamed || slices.ContainsFunc(c.Share.enabled, c.Plan.hasProfile)
	return seesPart && !IsAlone(c.networks(ctx, cl))
}

// networks returns the cluster's networks, or none if the agent does not answer.
func (c *Cluster) networks(ctx context.Context, cl *client.Client) []api.Network {
	if c.Share.offline {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, engine.CallTimeout)
	defer cancel()
	networks, _, _ := cl.Networks(ctx) // The step that creates the networks reports the error.
	return networks
}

// IsAlone reports whether a list of the cluster's networks shows no other node.
func IsAlone(networks []api.Network) bool {
	cluster, _ := NetworkNamed(networks, ipam.DefaultNetwork)
	return cluster.Nodes < 2
}

// Select returns the services that a command which creates containers starts on this machine. It tells the user about
// the other services, and about what the split breaks. On a terminal it asks before it accepts a new hazard, or a second
// copy of a service with a volume.
func (c *Cluster) Select(ctx context.Context, cl *client.Client) ([]string, error) {
	s := c.Share
	if c.maySplit(ctx, cl) {
		c.ReadProfiles(ctx)
	}
	if err := c.findLeftovers(ctx); err != nil {
		return nil, err
	}
	d, err := s.decide()
	if err != nil {
		return nil, err
	}
	if d.change.Project == "" { // The command names a service that does not exist.
		return d.services, nil
	}
	s.own.Services, s.own.Named = union(s.own.Services, d.change.Add), union(s.own.Named, d.change.Named)
	source := c.Source()
	if c.Namespace != dockerstate.Namespace { // After a move from Docker to nerdctl, `stellar check` must stop checking the files with Docker.
		source.Docker = nil
	}
	hazards := slices.Concat(s.fileHazards(d.services), c.plainHazards(ctx, cl))
	if err := c.announce(d, hazards, source.Hazards); err != nil {
		return nil, err
	}
	stillApplies := func(hazard string) bool { return slices.Contains(s.fileHazards(s.Here()), hazard) }
	source.Storage, source.Hazards = s.storage(), filter(union(source.Hazards, hazards), stillApplies)
	d.change.Source, s.own.Source = &source, &source
	c.change = d.change
	return d.services, c.acceptExisting(ctx, cl, d.copies)
}

// announce prints a decision and its hazards, and asks about the hazards that the user has not accepted before.
func (c *Cluster) announce(d decision, hazards, accepted []string) error {
	for _, note := range d.notes {
		c.Env.Say("%s", note)
	}
	for _, warning := range slices.Concat(d.warnings, hazards) {
		c.Env.Warn("%s", warning)
	}
	switch {
	case c.Line.Switch("dry-run"):
	case len(d.copies) > 0:
		return c.Env.Confirm("start a second copy of " + strings.Join(d.copies, ", "))
	case len(without(hazards, accepted)) > 0:
		return c.Env.Confirm("run " + cmp.Or(strings.Join(d.services, ", "), "the project") + " on this machine")
	}
	return nil
}

// acceptExisting records the command's services immediately if each service in copies already has a container here.
// Accepting a stray copy must work without a leader, and the steps before the usual call of Record may need a leader.
func (c *Cluster) acceptExisting(ctx context.Context, cl *client.Client, copies []string) error {
	if len(copies) == 0 || !c.Share.own.Joined || c.Line.Switch("dry-run") {
		return nil
	}
	existing, err := c.Services(ctx)
	if err != nil || len(without(copies, existing)) > 0 {
		return err
	}
	return c.Record(ctx, cl)
}

// Record saves the result of Select, after Create.
func (c *Cluster) Record(ctx context.Context, cl *client.Client) error {
	return c.save(ctx, cl, c.change)
}

// Source returns what this machine has recorded about the project's files.
func (c *Cluster) Source() api.ProjectSource {
	return *cmp.Or(c.Share.own.Source, &api.ProjectSource{})
}

// RecordFiles saves where Docker finds the project, unless that is recorded already.
func (c *Cluster) RecordFiles(ctx context.Context, cl *client.Client, files *api.ComposeFiles) error {
	source := c.Source()
	if reflect.DeepEqual(source.Docker, files) {
		return nil
	}
	source.Docker = files
	return c.save(ctx, cl, api.PlacementChange{Project: c.Plan.Project, Source: &source})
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
		c.Share.own.Removed = union(own.Removed, change.Remove)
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
