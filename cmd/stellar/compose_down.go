package main

import (
	"context"
	"slices"
	"strings"
	"time"

	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/chans"
)

// down removes the containers, and then leaves the networks that no container of this node uses.
// Without an agent or a leader the networks stay, with a warning.
func (c *composeCmd) down(ctx context.Context) error {
	if err := c.addOverride(nil); err != nil {
		return err
	}
	state, err := c.app.runChild(c.path, c.line.Argv(), nil)
	if err != nil {
		return err
	}
	if !state.Success() {
		return exitStatusOf(state)
	}
	cl, err := c.app.dial()
	if err != nil {
		return err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	kept, err := c.leave(ctx, cl, c.plan.Project, nil)
	if err == nil {
		err = c.leaveShared(ctx, cl)
	}
	switch {
	case err != nil:
		c.warn("the containers are removed, but the project's networks remain until the next `stellar compose down`: %v", err)
	case len(kept) > 0 && len(c.line.Args) == 0:
		c.warn("keeping %s: addresses of this machine are still in use there; `stellar endpoint ls` shows them", strings.Join(kept, ", "))
	}
	return nil
}

// leaveShared leaves the networks of other projects that the file uses.
func (c *composeCmd) leaveShared(ctx context.Context, cl *client.Client) error {
	existing, _, err := cl.Networks(ctx)
	need, _ := c.plan.Select(c.plan.Services(nil, false)) // a file with errors can be taken down
	for _, n := range need.Networks {
		if have, _ := networkNamed(existing, n.Name); err == nil && (n.External || n.Named) && have.Project != "" && have.Project != c.plan.Project {
			_, err = c.leave(ctx, cl, have.Project, []string{n.Name})
		}
	}
	return err
}

// leave takes this node out of a project's networks, or all if none is named. It returns those
// that containers still use, after the agent has caught up with containers that were removed.
func (c *composeCmd) leave(ctx context.Context, cl *client.Client, project string, networks []string) (kept []string, err error) {
	var remaining []composeContainer
	listed := false
	namespace := c.line.Namespace(c.app.getenv)
	for deadline := time.Now().Add(callTimeout); ; {
		result, err := cl.DownProject(ctx, project, networks...)
		if err != nil || len(result.Kept) == 0 || time.Now().After(deadline) {
			return result.Kept, err
		}
		if !listed {
			if remaining, err = c.containers(ctx); err != nil {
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
			ours := e.Namespace == namespace && (e.Name == "" || strings.HasPrefix(e.Name, c.plan.Project+"-") || c.plan.ServiceOf(e.Name) != "")
			if !ours || slices.ContainsFunc(remaining, func(k composeContainer) bool { return k.id == e.Container }) {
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
