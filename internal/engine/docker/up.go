package docker

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/engine/compose"
	"stellar.io/stellar/internal/engine/docker/dockerstate"
	"stellar.io/stellar/internal/linux/resolvconf"
)

// selectServices returns the services that the command starts on this machine.
func (c *Compose) selectServices(ctx context.Context, cl *client.Client) ([]string, error) {
	if err := c.ask(ctx, cl); err != nil {
		return nil, err
	}
	return c.cluster.Select()
}

// prepare creates the networks that the services need, records the services, and returns the agent's status.
func (c *Compose) prepare(ctx context.Context, cl *client.Client, services []string) (status api.StatusReport, err error) {
	need, err := c.plan.Select(services)
	if err != nil {
		return status, api.Errorf(api.CodeInvalid, "%w", err)
	}
	for _, warning := range need.Warnings {
		c.env.Warn("%s", warning)
	}
	call, cancel := context.WithTimeout(ctx, engine.WaitTimeout)
	defer cancel()
	if status, err = cl.Status(call); len(need.Networks) == 0 && (err != nil || c.line.Switch("dry-run")) {
		return status, nil
	}
	if len(need.Networks) == 0 {
		return status, c.cluster.Record(ctx, cl)
	}
	if err == nil {
		err = RefuseIgnored(status)
	}
	if err != nil || c.line.Switch("dry-run") {
		return status, err
	}
	missing, err := c.matchExternal(call, cl, need.Networks)
	if err != nil {
		return status, err
	}
	if _, err := c.cluster.Create(ctx, cl, need.Networks); err != nil {
		return status, err
	}
	for _, n := range missing {
		if _, err := c.docker(ctx, "network", "create", "--internal="+strconv.FormatBool(n.Internal), "--", n.Source); err != nil {
			return status, err
		}
	}
	return status, c.cluster.Record(ctx, cl)
}

// RefuseIgnored returns an error if the agent would attach no container of Docker.
func RefuseIgnored(status api.StatusReport) error {
	if !slices.Contains(status.IgnoredNamespaces, dockerstate.Namespace) {
		return nil
	}
	return api.Errorf(api.CodeConflict, "the agent ignores Docker's containers (the containerd namespace moby)").WithHint(config.WatchDockerHint)
}

// matchExternal pairs each external network of Docker with one of Stellar. One that only Docker has
// becomes the project's, under its name. It returns those that only Stellar has.
func (c *Compose) matchExternal(ctx context.Context, cl *client.Client, networks []compose.Network) (missing []compose.Network, err error) {
	if !slices.ContainsFunc(networks, func(n compose.Network) bool { return n.External }) {
		return nil, nil
	}
	existing, _, err := cl.Networks(ctx)
	if err != nil {
		return nil, err
	}
	list, err := c.docker(ctx, "network", "ls", "--format", "{{.Name}} {{.Internal}}")
	if err != nil {
		return nil, err
	}
	internal := map[string]bool{}
	for line := range strings.Lines(list) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		internal[name] = value == "true"
	}
	for i := range networks {
		n := &networks[i]
		have, inStellar := compose.NetworkNamed(existing, n.Name)
		switch isInternal, inDocker := internal[n.Source]; {
		case !n.External || n.Source == "" || !inDocker && !inStellar:
		case !inStellar:
			n.External, n.Named, n.Internal = false, true, isInternal
		case !inDocker:
			n.Internal = have.Internal
			missing = append(missing, *n)
		case isInternal != have.Internal:
			return nil, api.Errorf(api.CodeConflict, "network %s has internal: %t in Docker, and internal: %t in Stellar", n.Source, isInternal, have.Internal).
				WithHint("remove Docker's with `docker network rm " + n.Source + "`, and repeat the command")
		}
	}
	return missing, nil
}

// nameServers returns Stellar's DNS server, followed by those that Docker would use. It keeps the list
// of the project's containers while that is still good, or while no agent can tell.
func (c *Compose) nameServers(ctx context.Context, status api.StatusReport, offline bool) []string {
	lists, _ := c.labelValues(ctx, dnsLabel, "ps", "--all", "--filter", compose.ProjectFilter(c.plan.Project)) // the verb reports a dockerd that is down
	for _, list := range lists {
		if servers := strings.Split(list, ","); offline || status.Node == "" || servers[0] == status.DNSAddress.String() {
			return servers
		}
	}
	if !status.DNSAddress.IsValid() {
		return nil
	}
	servers := []string{status.DNSAddress.String()}
	for _, server := range resolvconf.NerdctlDefaults("/").Servers { // Docker's rules are the same
		if server.Is4() {
			servers = append(servers, server.String())
		}
	}
	return servers
}

// warnUnattached names the project's running containers that lack one of Stellar's networks.
func (c *Compose) warnUnattached(ctx context.Context, cl *client.Client) {
	ctx, cancel := context.WithTimeout(ctx, engine.WaitTimeout)
	defer cancel()
	var problems []string
	for deadline := time.Now().Add(attachTimeout); ; {
		list, listErr := c.docker(ctx, "ps", "--no-trunc", "--filter", compose.ProjectFilter(c.plan.Project), "--filter", "status=running",
			"--filter", "label="+labels.Network, "--format", `{{.ID}} {{.Names}} {{.Label "`+labels.Network+`"}}`)
		endpoints, err := cl.Endpoints(ctx, "")
		if err = cmp.Or(listErr, err); err != nil {
			c.env.Warn("cannot tell whether all containers have their networks: %v", err)
			return
		}
		if problems = unattached(list, endpoints); len(problems) == 0 || time.Now().After(deadline) || !chans.Sleep(ctx, 200*time.Millisecond) {
			break
		}
	}
	for _, problem := range problems {
		c.env.Warn("%s", problem)
	}
}

// unattached describes the containers, given as lines of id, name and networks, that are not attached.
func unattached(list string, endpoints []api.Endpoint) (problems []string) {
	for line := range strings.Lines(list) {
		f := strings.Fields(line)
		if len(f) < 3 || f[2] == "false" || f[2] == "none" {
			continue
		}
		reason := "the agent does not see it; Docker must run as root, on the agent's containerd"
		for _, e := range endpoints {
			if e.Container != f[0] {
				continue
			}
			if reason = ""; !e.Up() {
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
