package compose

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/engine/docker/dockerstate"
	"stellar.io/stellar/ipam"
)

// Cluster is one compose project in the cluster, for either engine: its networks on this node, and its services here.
type Cluster struct {
	Env       *engine.Env
	Plan      *Plan
	Namespace string // of the project's containers in containerd
	Line      *Line
	// Containers lists the ids of the project's containers that may have addresses.
	Containers func(context.Context) ([]string, error)
	// Services lists the services that have containers here, other than one-off ones.
	Services func(context.Context) ([]string, error)
	// Remove stops and removes the containers of services that have left the file. Their volumes stay.
	Remove func(ctx context.Context, services []string) error
	// ReadWhole plans the services of all profiles, and lists the services that the enabled profiles select.
	ReadWhole func(context.Context) (whole *Plan, enabled []string, err error)

	Keep  []string // networks that Down does not leave
	Share *Share   // set by Locate

	change          api.PlacementChange // what Record saves
	dockerAllowFrom ipam.AllowFrom      // as the agent has reported it to Leave
}

// Create makes this node ready for the networks. It returns those that it has added to
// this node, by the project that owns them, also with an error.
func (c *Cluster) Create(ctx context.Context, cl *client.Client, networks []Network) (map[string][]string, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	// A signal must not hide which networks were added.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), engine.WaitTimeout)
	defer cancel()
	existing, _, err := cl.Networks(ctx)
	if err != nil {
		return nil, err
	}
	specs, err := c.projectSpecs(networks, existing)
	if err != nil {
		return nil, err
	}
	added := map[string][]string{}
	for _, spec := range specs {
		result, err := cl.UpProject(ctx, spec)
		if err != nil {
			return added, err
		}
		for _, notice := range result.Notices {
			c.Env.Warn("%s", notice)
		}
		if len(result.Added) > 0 {
			added[spec.Name] = append(added[spec.Name], result.Added...)
		}
	}
	return added, nil
}

// projectSpecs returns the request for the project's own networks, then one for each network that
// it shares with another project: only the nodes that take part in that have a subnet of it.
func (c *Cluster) projectSpecs(networks []Network, existing []api.Network) ([]api.ProjectSpec, error) {
	own := api.ProjectSpec{Name: c.Plan.Project, Namespace: c.Namespace, Join: c.Line.Switch("join") || c.Share.Split()}
	if c.Namespace == dockerstate.Namespace {
		own.Namespace = nerdctlNamespace // so that machines with nerdctl can take part
		own.Docker = true
	}
	var shared []api.ProjectSpec
	for _, n := range networks {
		have, exists := NetworkNamed(existing, n.Name)
		switch {
		case n.Owner != "" && !exists: // The owner's own `up` would fail if this project owned the network.
			c.change.Uses = append(c.change.Uses, n.Owner)
			shared = append(shared, api.ProjectSpec{Name: n.Owner, Namespace: own.Namespace, Join: c.Line.Switch("join"), Networks: []api.ProjectNetwork{n.ProjectNetwork}, Docker: own.Docker})
			continue
		case n.External && !exists:
			return nil, api.Errorf(api.CodeNotFound, "the external network %s does not exist", n.Key).
				WithHint("create it with `stellar network create " + n.Name + "`, or start the project that owns it; for a macvlan network of nerdctl, use `network_mode: " + n.Source + "`")
		case n.External:
		case !exists || !n.Named || have.Project == own.Name:
			own.Networks = append(own.Networks, n.ProjectNetwork)
			continue
		case n.Internal && !have.Internal:
			return nil, api.Errorf(api.CodeConflict, "network %s is internal in the file, but %s exists already and is not internal", n.Key, n.Name).
				WithHint("give it another name in the file")
		default:
			c.Env.Warn("network %s: %s exists and does not belong to this project; using it as if it were external", n.Key, n.Name)
		}
		if !admits(have, c.Namespace) {
			return nil, api.Errorf(api.CodeDenied, "containerd namespace %s may not use network %s", c.Namespace, n.Name).
				WithHint("add the namespace with `stellar network set " + n.Name + " --allow-namespace " + strings.Join(append(have.Namespaces, c.Namespace), ",") + "`")
		}
		// A network with an ipam subnet is wholly on one node. One that the file names by chance
		// must not connect two machines unasked.
		if have.Project != "" && have.SubnetPrefix != have.Subnet.Bits() {
			if have.Project != own.Name {
				c.change.Uses = append(c.change.Uses, have.Project)
			}
			shared = append(shared, api.ProjectSpec{
				Name: have.Project, Namespace: own.Namespace, Join: c.Line.Switch("join") || n.External || slices.Contains(c.Share.own.Uses, have.Project),
				Networks: []api.ProjectNetwork{{Name: n.Name, Internal: have.Internal}}, Docker: own.Docker,
			})
		}
	}
	if len(own.Networks) == 0 {
		return shared, nil
	}
	return append([]api.ProjectSpec{own}, shared...), nil
}

// NetworkNamed finds a network in a list of the agent.
func NetworkNamed(networks []api.Network, name string) (api.Network, bool) {
	if i := slices.IndexFunc(networks, func(n api.Network) bool { return n.Name == name }); i >= 0 {
		return networks[i], true
	}
	return api.Network{}, false
}

const nerdctlNamespace = "default"

// admits reports whether containers of a containerd namespace may use the network. A project of
// nerdctl's default namespace may run on Docker, too.
func admits(n api.Network, namespace string) bool {
	return slices.Contains(n.Namespaces, namespace) || slices.Contains(n.Namespaces, "*") ||
		namespace == dockerstate.Namespace && n.Project != "" && slices.Contains(n.Namespaces, nerdctlNamespace)
}

// Down follows the engine's removal of the containers of some services, or of all for none. It takes those services
// off this machine, and leaves the networks that no container of this node uses. Without an agent or a leader the
// networks stay, with a warning. It returns those that it has left.
func (c *Cluster) Down(ctx context.Context, cl *client.Client, services []string) (left []string) {
	c.forget(ctx, cl, services)
	ctx, cancel := context.WithTimeout(ctx, engine.WaitTimeout)
	defer cancel()
	existing, grants, err := cl.Networks(ctx)
	var kept []string
	if err == nil {
		left, kept, err = c.leaveAll(ctx, cl, existing)
	}
	switch {
	case err != nil:
		c.Env.Warn("the containers are removed, but the project's networks remain until the next `stellar compose down`: %v", err)
		return left
	case len(kept) > 0 && len(services) == 0:
		c.Env.Warn("keeping %s: containers on this machine still have addresses there; see `stellar endpoint ls`", strings.Join(kept, ", "))
	}
	if remaining, _, err := cl.Networks(ctx); err == nil { // the networks are left, whatever this says
		for _, warning := range c.endedSettings(existing, remaining, grants) {
			c.Env.Warn("%s", warning)
		}
	}
	return left
}

// endedSettings describes the grants, allowed sources and discovery that have ended with their networks, each with the command that restores it.
func (c *Cluster) endedSettings(before, after []api.Network, grants []api.NetworkGrant) (list []string) {
	gone := func(name string) bool { _, exists := NetworkNamed(after, name); return !exists }
	for _, g := range grants {
		if gone(g.From) || gone(g.To) {
			command := "stellar network allow " + g.From + " " + g.To
			if g.Port != "" {
				command += " --port " + g.Port
			}
			list = append(list, fmt.Sprintf("the grant from %s to %s has ended with the network; after the next `up`, type `%s`", g.From, g.To, command))
		}
	}
	for _, n := range before {
		if gone(n.Name) && n.Discovery {
			list = append(list, fmt.Sprintf("discovery has ended with the network %s; after the next `up`, type `stellar network set %[1]s --discovery`", n.Name))
		}
		if gone(n.Name) && n.AllowFrom != c.defaultAllowFrom(n) {
			list = append(list, fmt.Sprintf("the allowed sources of %s have ended with the network; after the next `up`, type `stellar network set %[1]s --allow-from %s`", n.Name, n.AllowFrom))
		}
	}
	return list
}

// defaultAllowFrom returns the sources that a network would accept if the next `up` created it again.
func (c *Cluster) defaultAllowFrom(n api.Network) ipam.AllowFrom {
	if c.Namespace == dockerstate.Namespace && !n.Internal {
		return cmp.Or(c.dockerAllowFrom, ipam.AllowPrivate)
	}
	return ipam.DefaultAllowFrom(n.Internal)
}

// leaveAll leaves the project's networks, and those of other projects that the file uses. It returns
// those that it has left, and the project's that stay. Those that are closed to the namespace are a namesake's.
func (c *Cluster) leaveAll(ctx context.Context, cl *client.Client, existing []api.Network) (left, kept []string, err error) {
	need, _ := c.Plan.Select(c.Plan.Services(nil, false)) // a file with errors can be taken down
	byProject := map[string][]string{}
	for _, have := range existing {
		shared := slices.ContainsFunc(need.Networks, func(n Network) bool { return n.Name == have.Name && (n.External || n.Named) })
		if (have.Project == c.Plan.Project || have.Project != "" && shared) && admits(have, c.Namespace) && !slices.Contains(c.Keep, have.Name) {
			byProject[have.Project] = append(byProject[have.Project], have.Name)
		}
	}
	for project, networks := range byProject {
		stay, err := c.Leave(ctx, cl, project, networks)
		if err != nil {
			return left, nil, err
		}
		left = append(left, slices.DeleteFunc(networks, func(name string) bool { return slices.Contains(stay, name) })...)
		if project == c.Plan.Project {
			kept = stay
		}
	}
	return left, kept, nil
}

// Leave takes this node out of networks of a project. It returns those
// that containers still use, after the agent has caught up with containers that were removed.
func (c *Cluster) Leave(ctx context.Context, cl *client.Client, project string, networks []string) (kept []string, err error) {
	var remaining []string
	listed := false
	for deadline := time.Now().Add(engine.CallTimeout); ; {
		result, err := cl.DownProject(ctx, project, networks...)
		c.dockerAllowFrom = result.DockerAllowFrom
		if err != nil || len(result.Kept) == 0 || time.Now().After(deadline) {
			return result.Kept, err
		}
		if !listed {
			if remaining, err = c.Containers(ctx); err != nil {
				return nil, err
			}
			listed = true
		}
		endpoints, err := cl.Endpoints(ctx, "")
		if err != nil {
			return nil, err
		}
		inUse := map[string]bool{}
		for _, e := range endpoints {
			ours := dockerstate.PlainNamespace(e.Namespace) == c.Namespace && (e.Name == "" || strings.HasPrefix(e.Name, c.Plan.Project+"-") || c.Plan.ServiceOf(e.Name) != "")
			if !ours || slices.Contains(remaining, e.Container) {
				inUse[e.Network] = true
			}
		}
		if !slices.ContainsFunc(result.Kept, func(name string) bool { return !inUse[name] }) {
			return result.Kept, nil
		}
		if !chans.Sleep(ctx, 50*time.Millisecond) {
			return nil, ctx.Err()
		}
	}
}
