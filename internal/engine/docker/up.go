package docker

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/base/labelspec"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/engine/compose"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/project"
)

// selectServices returns the services that the command starts on this machine.
func (c *Compose) selectServices(ctx context.Context, cl *client.Client) ([]string, error) {
	if err := c.ask(ctx, cl); err != nil {
		return nil, err
	}
	services, err := c.cluster.Select(ctx, cl)
	if err != nil || c.line.Verb == compose.OverrideVerb {
		return services, err
	}
	return services, c.checkMounts(ctx, services)
}

// prepare creates the networks that the services and the scheduled jobs need, and tells the agent that the services
// run on this machine.
func (c *Compose) prepare(ctx context.Context, cl *client.Client, services []string) error {
	need, err := c.plan.Select(slices.Concat(services, c.cluster.Local.Scheduled()))
	if err != nil {
		return api.Errorf(api.CodeInvalid, "%w", err)
	}
	c.cluster.WarnIfNothingJoins(services)
	for _, warning := range need.Warnings {
		c.env.Warn("%s", warning)
	}
	call, cancel := context.WithTimeout(ctx, engine.WaitTimeout)
	defer cancel()
	status, err := cl.Status(call)
	if len(need.Networks) == 0 {
		skipsRecord := err != nil || c.line.Switch("dry-run")
		if err := c.cluster.Approve(ctx, cl, nil, nil); err != nil || skipsRecord {
			return err
		}
		return c.cluster.Record(ctx, cl)
	}
	if err == nil {
		err = RefuseIgnored(status)
	}
	if err != nil {
		return err
	}
	if c.inStellar, _, err = cl.Networks(call); err != nil {
		return err
	}
	c.alone = compose.IsAlone(c.inStellar)
	if err := c.readNetworks(call); err != nil {
		return err
	}
	if err := matchExternal(need.Networks, c.inStellar, c.inDocker); err != nil {
		return err
	}
	return c.joinNetworks(ctx, cl, services, need.Networks)
}

// RefuseIgnored returns an error if the agent is configured to ignore Docker's containers.
func RefuseIgnored(status api.StatusReport) error {
	if !slices.Contains(status.IgnoredNamespaces, dockerstate.Namespace) {
		return nil
	}
	return api.Errorf(api.CodeConflict, "the agent ignores Docker's containers (the containerd namespace moby)").WithHint(config.WatchDockerHint.String())
}

// matchExternal decides which Stellar network to use for each `external` network of the compose file. It updates the
// networks slice in place. A network that exists only in Docker is marked for creation in Stellar, without renaming.
func matchExternal(networks []compose.Network, existing []api.Network, inDocker map[string]listedNetwork) error {
	for i := range networks {
		n := &networks[i]
		have, inStellar := compose.NetworkNamed(existing, n.Name)
		switch d, listed := inDocker[n.Source]; {
		case !n.External || n.Source == "":
		case !listed && !inStellar:
		case !inStellar && d.project != "" && strings.HasPrefix(n.Source, d.project+"_"):
			// Compose generated this name for another project, so that project will own the Stellar network.
			n.Owner, n.Internal = d.project, d.internal
		case !inStellar:
			// The network must not belong to the current project, because each machine that uses it for a project of that
			// name would then become a member.
			n.Owner, n.Internal = project.PlaceholderFor(n.Name), d.internal
		case d.internal != have.Internal && listed && d.managedFor == "":
			return api.Errorf(api.CodeConflict, "network %s has internal: %t in Docker, and internal: %t in Stellar", n.Source, d.internal, have.Internal).
				WithHint("remove Docker's with `docker network rm " + n.Source + "`, and repeat the command")
		default:
			n.Internal = have.Internal
		}
	}
	return nil
}

// warnUnattached waits up to attachTimeout for the agent to attach the project's running containers, and warns of each
// container that still lacks a Stellar network.
func (c *Compose) warnUnattached(ctx context.Context, cl *client.Client) {
	ctx, cancel := context.WithTimeout(ctx, engine.WaitTimeout)
	defer cancel()
	inCluster := maps.Collect(maps.All(c.managed))
	maps.Copy(inCluster, c.connected)
	var problems []string
	for deadline := time.Now().Add(attachTimeout); ; {
		list, listErr := c.docker(ctx, "ps", "--no-trunc", "--filter", compose.ProjectFilter(c.plan.Project), "--filter", "status=running",
			"--format", `{{.ID}}|{{.Names}}|{{.Networks}}|{{.Label "`+labels.Network+`"}}`)
		endpoints, err := cl.Endpoints(ctx, "")
		if err = cmp.Or(listErr, err); err != nil {
			c.env.Warn("cannot tell whether all containers have their networks: %v", err)
			return
		}
		problems = unattached(list, inCluster, endpoints)
		if len(problems) == 0 || time.Now().After(deadline) || !chans.Sleep(ctx, 200*time.Millisecond) {
			break
		}
	}
	for _, problem := range problems {
		c.env.Warn("%s", problem)
	}
}

// unattached returns a message for each container that should be attached to a Stellar network but is not. list is the
// output of `docker ps`, with one line "ID|name|Docker networks|stellar.io/network label" per container. The keys of
// inCluster are the managed and the connected Docker networks.
func unattached(list string, inCluster map[string]string, endpoints []api.Endpoint) (problems []string) {
	for line := range strings.Lines(list) {
		f := strings.SplitN(strings.TrimSpace(line), "|", 4)
		if len(f) < 4 || labelspec.Declines(f[3], nil) {
			continue
		}
		inClusterNetwork := slices.ContainsFunc(strings.Split(f[2], ","), func(name string) bool { return inCluster[name] != "" })
		if f[3] == "" && !inClusterNetwork {
			continue
		}
		reason := "the agent does not see it; Docker must run as root, on the agent's containerd"
		for _, e := range endpoints {
			if e.Container != f[0] {
				continue
			}
			reason = ""
			if !e.Up() {
				reason = cmp.Or(e.Reason, e.State)
				break
			}
		}
		if reason != "" {
			problems = append(problems, fmt.Sprintf("%s does not reach other machines: %s", f[1], reason))
		}
	}
	return problems
}
