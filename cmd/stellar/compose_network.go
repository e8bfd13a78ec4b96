package main

import (
	"context"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/dockerstate"
	"stellar.io/stellar/internal/runtime/compose"
)

// projectNetworks are the networks of one compose project on this node, for either engine.
type projectNetworks struct {
	app       *app
	plan      *compose.Plan
	namespace string // of the project's containers in containerd
	join      bool
	// containers lists the ids of the project's containers that may have addresses.
	containers func(context.Context) ([]string, error)
	keep       []string // networks that down does not leave
}

// create makes this node ready for the networks. It returns those that it has added to
// this node, by the project that owns them, also with an error.
func (c *projectNetworks) create(ctx context.Context, cl *client.Client, networks []compose.Network) (map[string][]string, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	// A signal must not hide which networks were added.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), waitTimeout)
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
			c.app.warn("%s", notice)
		}
		if len(result.Added) > 0 {
			added[spec.Name] = append(added[spec.Name], result.Added...)
		}
	}
	return added, nil
}

// projectSpecs returns the request for the project's own networks, then one for each network that
// it shares with another project: only the nodes that take part in that have a subnet of it.
func (c *projectNetworks) projectSpecs(networks []compose.Network, existing []api.Network) ([]api.ProjectSpec, error) {
	own := api.ProjectSpec{Name: c.plan.Project, Namespace: c.namespace, Join: c.join}
	if c.namespace == dockerstate.Namespace {
		own.Namespace = nerdctlNamespace // so that machines with nerdctl can take part
	}
	var shared []api.ProjectSpec
	for _, n := range networks {
		have, exists := networkNamed(existing, n.Name)
		switch {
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
			c.app.warn("network %s: %s exists and does not belong to this project; using it as if it were external", n.Key, n.Name)
		}
		if !admits(have, c.namespace) {
			return nil, api.Errorf(api.CodeDenied, "containerd namespace %s may not use network %s", c.namespace, n.Name).
				WithHint("add the namespace with `stellar network set " + n.Name + " --allow-namespace " + strings.Join(append(have.Namespaces, c.namespace), ",") + "`")
		}
		// A network with an ipam subnet is wholly on one node. One that the file names by chance
		// must not connect two machines unasked.
		if have.Project != "" && have.SubnetPrefix != have.Subnet.Bits() {
			shared = append(shared, api.ProjectSpec{
				Name: have.Project, Namespace: own.Namespace, Join: own.Join || n.External,
				Networks: []api.ProjectNetwork{{Name: n.Name, Internal: have.Internal}},
			})
		}
	}
	if len(own.Networks) == 0 {
		return shared, nil
	}
	return append([]api.ProjectSpec{own}, shared...), nil
}

// warnIPv6Off names the networks whose enable_ipv6 has no effect yet.
func (c *composeCmd) warnIPv6Off(ctx context.Context, cl *client.Client, networks []compose.Network) {
	networks = slices.DeleteFunc(slices.Clone(networks), func(n compose.Network) bool { return !n.IPv6 })
	if len(networks) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	status, err := cl.Status(ctx)
	if err != nil || status.IPv6Prefix.IsValid() { // the next call reports the error
		return
	}
	for _, n := range networks {
		c.app.warn("network %s: enable_ipv6 has no effect while IPv6 is off; turn it on with `stellar cluster set ipv6=on`", n.Key)
	}
}

func networkNamed(networks []api.Network, name string) (api.Network, bool) {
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
