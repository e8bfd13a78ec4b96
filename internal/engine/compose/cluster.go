package compose

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/input"
	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/project"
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
	// ReadWhole reads the project as if all compose profiles were enabled. The second result lists the services that are
	// really enabled.
	ReadWhole func(context.Context) (whole *Plan, enabled []string, err error)

	Keep  []string       // this node stays in these networks even after Down
	Local *LocalServices // which services belong to which machine; set by Locate

	before  project.Project     // the project's state before Select changed it
	change  api.PlacementChange // the update to this machine's list of services; computed by Select, saved by Record
	pending consent             // set by Select, cleared by Approve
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
	requests, err := c.planRequests(networks, existing)
	if err != nil {
		return nil, err
	}
	for _, warning := range requests.warnings {
		c.Env.Warn("%s", warning)
	}
	c.change.Uses = append(c.change.Uses, requests.uses...)
	added := map[string][]string{}
	for _, spec := range requests.specs {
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

// projectRequests is the result of planRequests.
type projectRequests struct {
	specs    []api.ProjectSpec
	uses     []string // the other projects whose networks this project uses
	warnings []string
}

// planRequests builds the UpProject requests that put this node on the given networks. The first request covers the
// project's own networks. A network of another project needs a separate request, because the node must join that
// project to get a subnet.
func (c *Cluster) planRequests(networks []Network, existing []api.Network) (r projectRequests, err error) {
	own := api.ProjectSpec{Name: c.Plan.Project, Namespace: c.Namespace, Join: c.Local.project.MayShareNetworks()}
	if c.Namespace == dockerstate.Namespace {
		// Use nerdctl's containerd namespace even for Docker, so that machines with nerdctl can join the project. Docker's
		// containers can still use the networks (see admits).
		own.Namespace = nerdctlNamespace
	}
	for _, n := range networks {
		have, exists := NetworkNamed(existing, n.Name)
		switch {
		case n.Owner != "" && !exists:
			// The network belongs to another project, but does not exist yet. Create it on that project's behalf. Claiming
			// the network for the current project would make the other project's `up` fail.
			r.uses = append(r.uses, n.Owner)
			r.specs = append(r.specs, api.ProjectSpec{Name: n.Owner, Namespace: own.Namespace, Join: c.Line.Switch("join"), Networks: []api.ProjectNetwork{n.ProjectNetwork}})
			continue
		case n.External && !exists:
			return r, api.Errorf(api.CodeNotFound, "%w", missingNetworkError(n.Key)).
				WithHint(missingNetworkHint(n, existing))
		case n.External:
		case !exists || !n.Named || have.Project == own.Name:
			own.Networks = append(own.Networks, n.ProjectNetwork)
			continue
		case n.Internal && !have.Internal:
			return r, api.Errorf(api.CodeConflict, "network %s is internal in the file, but %s exists already and is not internal", n.Key, n.Name).
				WithHint("give it another name in the file")
		default:
			r.warnings = append(r.warnings, fmt.Sprintf("network %s: %s exists and does not belong to this project; using it as if it were external", n.Key, n.Name))
		}
		if !admits(have, c.Namespace) {
			return r, api.Errorf(api.CodeDenied, "containerd namespace %s may not use network %s", c.Namespace, n.Name).
				WithHint("add the namespace with `stellar network set " + n.Name + " --allow-namespace " + strings.Join(append(have.Namespaces, c.Namespace), ",") + "`")
		}
		// Join the project that owns the network, so that this node gets a subnet. Skip networks with a fixed `ipam`
		// subnet, because they cannot be divided among nodes.
		if have.Project != "" && have.SubnetPrefix != have.Subnet.Bits() {
			if have.Project != own.Name {
				r.uses = append(r.uses, have.Project)
			}
			// Join allows this node to share the network with other machines that run its owner, have.Project. The
			// compose file may have picked the same network name by accident, so set Join only if sharing is clearly
			// intended:
			//   - The user passed --join.
			//   - The compose file declares the network as `external`.
			//   - The current project has used the owner's networks before.
			r.specs = append(r.specs, api.ProjectSpec{
				Name: have.Project, Namespace: own.Namespace, Join: c.Line.Switch("join") || n.External || slices.Contains(c.Local.own.Uses, have.Project),
				Networks: []api.ProjectNetwork{{Name: n.Name, Internal: have.Internal}},
			})
		}
	}
	if len(own.Networks) > 0 {
		r.specs = slices.Insert(r.specs, 0, own)
	}
	return r, nil
}

// missingNetworkHint returns the hint for an external network that the cluster does not have.
func missingNetworkHint(n Network, existing []api.Network) string {
	if owner, isDefault := strings.CutSuffix(n.Source, "_default"); isDefault {
		return "first start the project " + owner + " with `stellar compose up -d`"
	}
	var names []string
	for _, other := range existing {
		names = append(names, other.Name)
	}
	return input.Suggest(n.Name, names, "create it with `stellar network create "+n.Name+"`")
}

// WarnIfNothingJoins warns if none of the services that `up` starts will join the cluster, and the cause is a
// network_mode of "host" or "bridge".
func (c *Cluster) WarnIfNothingJoins(services []string) {
	var reasons []string
	for _, name := range services {
		s := c.Plan.services[name]
		if len(s.Networks) > 0 || s.Setting(labels.Network) != "" {
			return
		}
		if mode := cmp.Or(s.Config.NetworkMode, workload.NetworkMode(s.Mode)); mode == workload.ModeHost || mode == workload.ModeBridge {
			reasons = append(reasons, name+" has network_mode: "+string(mode))
		}
	}
	if len(reasons) > 0 && c.Line.Verb == "up" {
		c.Env.Warn("none of these services joins the cluster, because %s; remove that key from a service that other machines must reach", strings.Join(reasons, ", and "))
	}
}

// NetworkNamed returns the network with the given name, and reports whether it was found.
func NetworkNamed(networks []api.Network, name string) (api.Network, bool) {
	if i := slices.IndexFunc(networks, func(n api.Network) bool { return n.Name == name }); i >= 0 {
		return networks[i], true
	}
	return api.Network{}, false
}

const nerdctlNamespace = "default"

// admits reports whether containers in the given containerd namespace may use the network.
func admits(n api.Network, namespace string) bool {
	if slices.Contains(n.Namespaces, namespace) || slices.Contains(n.Namespaces, "*") {
		return true
	}
	// If a compose project's network is open to nerdctl's default namespace, it is also open to Docker.
	allowsNerdctlProject := n.Project != "" && slices.Contains(n.Namespaces, nerdctlNamespace)
	return namespace == dockerstate.Namespace && allowsNerdctlProject
}

// Down cleans up after Docker or nerdctl has run `compose down`. It removes the given services from this machine's
// service list. It then takes this node out of the networks that no local container uses and that have the default
// settings, and returns their names.
//
// If the agent or the cluster leader is unavailable, Down keeps the networks and prints a warning.
func (c *Cluster) Down(ctx context.Context, cl *client.Client, services []string) (left []string) {
	c.forget(ctx, cl, services)
	ctx, cancel := context.WithTimeout(ctx, engine.WaitTimeout)
	defer cancel()
	existing, grants, err := cl.Networks(ctx)
	var kept []string
	if err == nil {
		c.keepConfigured(ctx, cl, existing, grants, len(services) > 0)
		left, kept, err = c.leaveAll(ctx, cl, existing)
	}
	switch {
	case err != nil:
		c.Env.Warn("the containers are removed, but the project's networks remain until the next `stellar compose down`: %v", err)
		return left
	case len(kept) > 0 && len(services) == 0:
		c.Env.Warn("keeping %s: containers or external services on this machine still have addresses there; see `stellar ps`", strings.Join(kept, ", "))
	}
	return left
}

// networksToLeave returns the project's own networks and the networks that it borrows, except c.Keep.
func (c *Cluster) networksToLeave(existing []api.Network) (networks []api.Network) {
	// Ignore Select's error: `down` must work even with an invalid compose file.
	need, _ := c.Plan.Select(slices.Concat(c.Plan.Services(nil, false), c.Plan.jobs()))
	for _, have := range existing {
		shared := slices.ContainsFunc(need.Networks, func(n Network) bool {
			hasChosenName := n.External || n.Named
			return n.Name == have.Name && hasChosenName
		})
		sharedByProject := have.Project != "" && shared
		isUsed := have.Project == c.Plan.Project || sharedByProject
		// A network that rejects this containerd namespace belongs to an unrelated project with the same name.
		if isUsed && admits(have, c.Namespace) && !slices.Contains(c.Keep, have.Name) {
			networks = append(networks, have)
		}
	}
	return networks
}

// leaveAll takes this node out of the project's networks. That includes networks borrowed from other projects. It
// returns two lists:
//   - left: the networks that the node has left.
//   - kept: the project's own networks that are still in use.
func (c *Cluster) leaveAll(ctx context.Context, cl *client.Client, existing []api.Network) (left, kept []string, err error) {
	byProject := map[string][]string{}
	for _, n := range c.networksToLeave(existing) {
		byProject[n.Project] = append(byProject[n.Project], n.Name)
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

// Leave takes this node out of the given networks of a project. The node stays in any network that a container still
// uses, and Leave returns these networks.
//
// The agent may be slow to notice removed containers, so Leave retries for up to engine.CallTimeout.
func (c *Cluster) Leave(ctx context.Context, cl *client.Client, project string, networks []string) (kept []string, err error) {
	var remaining []string
	listed := false
	for deadline := time.Now().Add(engine.CallTimeout); ; {
		result, err := cl.DownProject(ctx, project, networks...)
		if err != nil || len(result.Kept) == 0 || time.Now().After(deadline) {
			return result.Kept, err
		}
		if !listed {
			if remaining, err = c.Containers(ctx); err != nil {
				return nil, err
			}
			listed = true
		}
		inUse, err := c.networksInUse(ctx, cl, remaining)
		if err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(result.Kept, func(name string) bool { return !inUse[name] }) {
			return result.Kept, nil
		}
		if !chans.Sleep(ctx, 50*time.Millisecond) {
			return nil, ctx.Err()
		}
	}
}

// networksInUse returns the networks in which this node has endpoints, except those of the project's removed containers.
// remaining lists the IDs of the project's other containers.
func (c *Cluster) networksInUse(ctx context.Context, cl *client.Client, remaining []string) (map[string]bool, error) {
	endpoints, err := cl.Endpoints(ctx, "")
	inUse := map[string]bool{}
	for _, e := range endpoints {
		nameFitsProject := e.Name == "" || strings.HasPrefix(e.Name, c.Plan.Project+"-") || c.Plan.ServiceOf(e.Name) != ""
		ours := dockerstate.PlainNamespace(e.Namespace) == c.Namespace && nameFitsProject
		if !ours || slices.Contains(remaining, e.Container) {
			inUse[e.Network] = true
		}
	}
	return inUse, err
}

// missingNetworkError is returned for the external network with this key. It matches ipam.ErrNetworkNotFound.
type missingNetworkError string

func (e missingNetworkError) Error() string {
	return "the external network " + string(e) + " does not exist"
}

func (missingNetworkError) Unwrap() error { return ipam.ErrNetworkNotFound }
