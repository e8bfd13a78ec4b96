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
	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/internal/project/record"
	"stellar.io/stellar/ipam"
)

// Placements asks the agent which services are recorded for each machine. If the agent does not answer, Placements
// reads only this machine's records from the agent's data directory, and returns true for `offline`. It returns an
// error only if that read fails.
func Placements(ctx context.Context, env *engine.Env, cl *client.Client) (all []api.Placement, offline bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, engine.CallTimeout)
	defer cancel()
	if all, err = cl.Placements(ctx); err == nil {
		return all, false, nil
	}
	file, err := record.Read(env.DataDir())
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
	return slices.ContainsFunc(all, func(own api.Placement) bool { return own.Local && project.Of(own, all).MaySplit() })
}

// Locate works out which services belong to which machine, and stores the answer in c.Local. The arguments `all` and
// `offline` come from Placements.
func (c *Cluster) Locate(ctx context.Context, all []api.Placement, offline bool) error {
	c.Local = newLocalServices(c.Plan, c.Line, all)
	c.Local.offline = offline
	changesRecord := c.Line.Creates() || c.Line.Verb == "down" || c.Line.Verb == OverrideVerb
	needsServices := c.Local.Split() || changesRecord
	if c.Local.own.Recorded || !needsServices {
		return nil
	}
	// No services are recorded, perhaps because an earlier release started the project. Infer the services from the
	// existing containers. Stopped containers count too, because `up` without service names starts them.
	existing, err := c.Services(ctx)
	var containers []project.Container
	for _, service := range existing {
		containers = append(containers, project.Container{Container: workload.Container{Service: service}})
	}
	c.Local.own.Services = c.Local.project.FirstRecord(containers).Add
	return err
}

// ReadProfiles loads the services of all profiles into c.Local. If that fails, as when a disabled profile has errors,
// c.Local keeps only the services that were loaded for the command.
func (c *Cluster) ReadProfiles(ctx context.Context) {
	if whole, enabled, err := c.ReadWhole(ctx); err == nil {
		c.Local.whole, c.Local.enabled, c.Local.wholeKnown = whole, enabled, true
	}
}

// maySplit reports whether the project might span several machines, now or after this command. Only such a project
// needs the extra compose calls that read all profiles.
func (c *Cluster) maySplit(ctx context.Context, cl *client.Client) bool {
	if c.Local.Split() {
		return true
	}
	// If this command starts only part of the project, the user may start the rest on another machine. c.Plan may hold
	// only part of the project in two cases:
	//   - The command selects services, as in `up web`. Docker then loads only web and its dependencies.
	//   - The project uses profiles. Both Docker and nerdctl load only the enabled profiles.
	seesOnlyNamed := len(c.Line.Services()) > 0 && c.Namespace == dockerstate.Namespace
	seesPart := seesOnlyNamed || slices.ContainsFunc(c.Local.enabled, c.Plan.hasProfile)
	return seesPart && !IsAlone(c.networks(ctx, cl))
}

// networks returns the cluster's networks, or none if the agent does not answer.
func (c *Cluster) networks(ctx context.Context, cl *client.Client) []api.Network {
	if c.Local.offline {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, engine.CallTimeout)
	defer cancel()
	// An error from cl.Networks is ignored here. The later step that creates the networks reports the failure.
	networks, _, _ := cl.Networks(ctx)
	return networks
}

// IsAlone reports whether the cluster has no other node, judging by the node count of the default network.
func IsAlone(networks []api.Network) bool {
	cluster, _ := NetworkNamed(networks, ipam.DefaultNetwork)
	return cluster.Nodes < 2
}

// Select returns the services that a command such as `up` starts on this machine. It tells the user where the other
// services are, and warns of settings that do not work across machines. It asks and changes nothing; the caller must
// call Approve before Create or Record.
func (c *Cluster) Select(ctx context.Context, cl *client.Client) ([]string, error) {
	s := c.Local
	c.findOwnNetworks(ctx, cl)
	if c.maySplit(ctx, cl) {
		c.ReadProfiles(ctx)
	}
	c.askForData(ctx, cl)
	if err := c.findLeftovers(ctx); err != nil {
		return nil, err
	}
	publishedBefore, err := c.publishedBefore(ctx)
	if err != nil {
		return nil, err
	}
	d, err := s.decide()
	if err != nil {
		return nil, err
	}
	if d.change.Project == "" { // The command names a service that does not exist.
		return d.services, nil
	}
	c.before = s.project
	s.own.Services, s.own.Named = union(s.own.Services, d.change.Add), union(s.own.Named, d.change.Named)
	s.explainSchedules(&d)
	source := c.Source()
	// With nerdctl, forget the compose files of any earlier Docker run, so that `stellar check` stops checking them.
	if c.Namespace != dockerstate.Namespace {
		source.Docker = nil
	}
	hazards := slices.Concat(s.fileHazards(d.services), c.plainHazards(ctx, cl))
	c.announce(d, hazards, source.Hazards)
	c.announcePublicPorts(ctx, cl, without(d.services, publishedBefore))
	source.Discovered = c.stillDiscovered()
	source.Unpublished = c.unpublishedAfter(d.services, publishedBefore)
	isAccepted := func(hazard string) bool {
		return slices.ContainsFunc(union(source.Hazards, hazards), sameProblem(hazard))
	}
	source.Storage, source.Hazards = s.storage(), filter(s.Hazards(), isAccepted)
	d.change.Source, s.own.Source = &source, &source
	c.change = d.change
	return d.services, nil
}

// Source returns what this machine has recorded about the project's files.
func (c *Cluster) Source() api.ProjectSource {
	return *cmp.Or(c.Local.own.Source, &api.ProjectSource{})
}

// RecordFiles saves the paths of the project's compose files in the placement record, if they have changed.
func (c *Cluster) RecordFiles(ctx context.Context, cl *client.Client, files *api.ComposeFiles) error {
	source := c.Source()
	if reflect.DeepEqual(source.Docker, files) {
		return nil
	}
	source.Docker = files
	return c.save(ctx, cl, api.PlacementChange{Project: c.Plan.Project, Source: &source})
}

// save asks the agent to update its record of this machine's services. A single-machine project works without that
// record, so save returns errors only for a multi-machine project.
func (c *Cluster) save(ctx context.Context, cl *client.Client, change api.PlacementChange) error {
	if change.Project == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), engine.CallTimeout)
	defer cancel()
	if err := cl.ChangePlacement(ctx, change); err != nil && c.Local.Split() {
		return err
	}
	return nil
}

// forget records that the given services no longer belong to this machine, as after `down SERVICE…`.
func (c *Cluster) forget(ctx context.Context, cl *client.Client, services []string) {
	own := *c.Local.own
	change := c.Local.project.Change()
	change.Remove = filter(services, func(name string) bool { return c.Local.has(name) || slices.Contains(own.Volumes, name) })
	if !own.Recorded {
		// The agent has no service list for this project, for example because an earlier release started it. Locate has
		// inferred the list from the containers. Save it now, so that the remaining services stay assigned to this
		// machine.
		change.Add = own.Services
	}
	recordsJoin := own.Recorded && c.Local.project.MarksJoin()
	if len(change.Add)+len(change.Remove) == 0 && !recordsJoin {
		return
	}
	jobs := c.Local.jobsBeside(change.Remove) // `down SERVICE` removes no job from dockerd.
	err := c.save(ctx, cl, change)
	switch list := strings.Join(change.Remove, ", "); {
	case list == "":
	case err != nil:
		c.Env.Warn("this machine still has %s, and the next `up` starts that again; repeat this command when the agent runs: %v", list, err)
	default:
		c.Local.own.Services = slices.DeleteFunc(slices.Clone(own.Services), func(name string) bool { return slices.Contains(services, name) })
		c.Local.own.Removed = union(own.Removed, change.Remove)
		c.Env.Say("This machine no longer has %s.", list)
		for _, job := range jobs {
			c.Env.Warn("the job %s stays scheduled here; once the service %s runs on another machine, "+
				"remove the schedule with `stellar compose down` and `stellar compose up -d` here",
				job, c.Local.whole.anchorOf(job))
		}
	}
}

// Explain tells the user which services are on other machines. It is called for verbs that create no containers. It
// returns an error if the verb needs a container, as `logs` does, and all named services are on other machines.
func (c *Cluster) Explain(ctx context.Context) error {
	s, verb := c.Local, c.Line.Verb
	named := s.inFile(c.Line.Services())
	remote := slices.DeleteFunc(slices.Clone(named), func(name string) bool { return s.has(name) || s.machinesOf(name) == "" })
	needsContainer := slices.Contains([]string{"logs", "exec", "restart", "start", "port", "top", "attach"}, verb)
	if len(remote) == 0 || !needsContainer || len(remote) < len(named) {
		concernsRemote := len(named) == 0 || len(remote) > 0
		if line := s.elsewhere(); line != "" && concernsRemote {
			c.Env.Say("%s", line)
		}
		return nil
	}
	// Allow the command if the service has a local container that was started without Stellar.
	if here, err := c.Services(ctx); err != nil || slices.Contains(here, remote[0]) {
		return err
	}
	return api.Errorf(api.CodeNotFound, "service %s is on %s, not on this machine", remote[0], s.machinesOf(remote[0])).WithHint("type the command there, in the project's folder")
}
