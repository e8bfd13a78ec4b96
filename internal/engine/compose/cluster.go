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

// Cluster manages one compose project through the agent. It joins and leaves the project's networks, and records which
// services belong to this machine. The Docker and nerdctl engines both use Cluster.
type Cluster struct {
	Env       *engine.Env
	Plan      *Plan
	Namespace string // the containerd namespace of the project's containers
	Line      *Line
	// Containers lists the IDs of the project's local containers that may still hold a Stellar IP address.
	Containers func(context.Context) ([]string, error)
	// Services lists the services that have containers on this machine. It ignores the containers of `compose run`.
	Services func(context.Context) ([]string, error)
	// Remove stops and removes the containers of services that were deleted from the compose file. It keeps their
	// volumes.
	Remove func(ctx context.Context, services []string) error
	// ReadWhole returns a Plan that includes the services of all profiles, and the names of the services that the
	// enabled profiles select.
	ReadWhole func(context.Context) (whole *Plan, enabled []string, err error)

	Keep  []string // the networks that Down must not take this node out of
	Share *Share   // which services belong to which machine; set by Locate

	change api.PlacementChange // the update to this machine's list of services; computed by Select, saved by Record
	// dockerAllowFrom is the default allow-from setting (the permitted source addresses) for a new network of a Docker
	// project. Cluster.Leave copies the value from the agent's response.
	dockerAllowFrom ipam.AllowFrom
}

// Create creates or joins the given networks on this node. It returns the names of the newly added networks, keyed by
// the project that owns them. After an error, the result lists the networks that were added so far.
func (c *Cluster) Create(ctx context.Context, cl *client.Client, networks []Network) (map[string][]string, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	// Ignore cancellation from here on, so that the caller learns which networks were added even after a signal.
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

// projectSpecs returns the UpProject requests for the networks: one request for the project's own networks, then one
// request for each network that another project owns. A node gets a subnet of such a network only by joining the owning
// project.
func (c *Cluster) projectSpecs(networks []Network, existing []api.Network) ([]api.ProjectSpec, error) {
	own := api.ProjectSpec{Name: c.Plan.Project, Namespace: c.Namespace, Join: c.Line.Switch("join") || c.Share.Split()}
	if c.Namespace == dockerstate.Namespace {
		// Register the project under nerdctl's namespace, so that machines that run nerdctl can join the project. A
		// project network that allows this namespace also allows Docker's containers.
		own.Namespace = nerdctlNamespace
		own.Docker = true
	}
	var shared []api.ProjectSpec
	for _, n := range networks {
		have, exists := NetworkNamed(existing, n.Name)
		switch {
		case n.Owner != "" && !exists:
			// The network belongs to another project, n.Owner, but does not exist yet. Create the network in that
			// project's name. If the current project owned the network, a later `up` of n.Owner would fail.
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
		// To get a subnet of the network, this node must join the project that owns the network. Skip a network with a
		// fixed `ipam` subnet, because its whole address range belongs to one node.
		//
		// The Join field permits joining a project that runs on another machine. An accidental name match must not
		// connect two machines, so Join requires --join, an `external` network, or earlier use of the owner's networks.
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

// NetworkNamed returns the network with the given name, and reports whether it was found.
func NetworkNamed(networks []api.Network, name string) (api.Network, bool) {
	if i := slices.IndexFunc(networks, func(n api.Network) bool { return n.Name == name }); i >= 0 {
		return networks[i], true
	}
	return api.Network{}, false
}

const nerdctlNamespace = "default"

// admits reports whether containers of a containerd namespace may use the network. A project network that allows
// nerdctl's default namespace also allows Docker's namespace.
func admits(n api.Network, namespace string) bool {
	if slices.Contains(n.Namespaces, namespace) || slices.Contains(n.Namespaces, "*") {
		return true
	}
	allowsNerdctlProject := n.Project != "" && slices.Contains(n.Namespaces, nerdctlNamespace)
	return namespace == dockerstate.Namespace && allowsNerdctlProject
}

// Down cleans up after the engine's `down` has removed containers. It removes the named services, if any, from this
// machine's placement record. It then takes this node out of the networks that no local container uses, and returns
// their names. If the agent or the leader is unavailable, Down keeps the networks and prints a warning.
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
	// This listing is needed only for the warnings, so an error is ignored.
	if remaining, _, err := cl.Networks(ctx); err == nil {
		for _, warning := range c.endedSettings(existing, remaining, grants) {
			c.Env.Warn("%s", warning)
		}
	}
	return left
}

// endedSettings returns a warning for each setting that was lost because its network was deleted. It covers access
// grants between networks, --allow-from and --discovery. Each warning includes the command that restores the setting.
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

// defaultAllowFrom returns the allow-from setting (the permitted source addresses) that network n would get if the next
// `up` created the network again.
func (c *Cluster) defaultAllowFrom(n api.Network) ipam.AllowFrom {
	if c.Namespace == dockerstate.Namespace && !n.Internal {
		return cmp.Or(c.dockerAllowFrom, ipam.AllowPrivate)
	}
	return ipam.DefaultAllowFrom(n.Internal)
}

// leaveAll takes this node out of the project's networks, and out of other projects' networks that the compose file
// uses. The result `left` lists the networks that the node is no longer in, and `kept` lists the project's networks
// that are still in use.
//
// leaveAll skips a network that does not allow the containerd namespace c.Namespace. Such a network belongs to an
// unrelated project of the same name.
func (c *Cluster) leaveAll(ctx context.Context, cl *client.Client, existing []api.Network) (left, kept []string, err error) {
	// Ignore the error, because `down` must work even if the compose file has errors.
	need, _ := c.Plan.Select(c.Plan.Services(nil, false))
	byProject := map[string][]string{}
	for _, have := range existing {
		shared := slices.ContainsFunc(need.Networks, func(n Network) bool {
			hasChosenName := n.External || n.Named
			return n.Name == have.Name && hasChosenName
		})
		sharedByProject := have.Project != "" && shared
		isUsed := have.Project == c.Plan.Project || sharedByProject
		if isUsed && admits(have, c.Namespace) && !slices.Contains(c.Keep, have.Name) {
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

// Leave takes this node out of the given networks of a project, and returns the networks that containers still use. It
// retries for up to engine.CallTimeout while the agent still lists endpoints of removed containers.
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
			nameFitsProject := e.Name == "" || strings.HasPrefix(e.Name, c.Plan.Project+"-") || c.Plan.ServiceOf(e.Name) != ""
			ours := dockerstate.PlainNamespace(e.Namespace) == c.Namespace && nameFitsProject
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
