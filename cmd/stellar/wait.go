package main

import (
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/backoff"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/chans"
)

// Pauses between two looks: short first, since most waits are.
const (
	firstPause = 10 * time.Millisecond
	lastPause  = 250 * time.Millisecond
)

func (a *app) waitCommand() *cobra.Command {
	return group("wait", "Wait for a node, leader, endpoint, route or service",
		"Prints no result. Exit code 0 once the condition holds, 124 on timeout (default 60s), 5 if\n"+
			"the condition can never hold. Also waits for the agent to start, unless the agent has\n"+
			"failed and is not being restarted.",
		a.waitEndpointCommand(), a.waitRouteCommand(), a.waitServiceCommand(),
		a.waitStatusCommand("leader", "Wait until the cluster has a leader", "no leader", leaderNow),
		a.waitReadyCommand())
}

func (a *app) waitReadyCommand() *cobra.Command {
	var ignoreContainerd bool
	cmd := a.waitStatusCommand("ready", "Wait until this node can attach containers", "the node is not ready",
		func(cl *client.Client, _ *api.StatusReport) condition {
			if ignoreContainerd {
				return readyExceptContainerd(cl)
			}
			return attachesNow(cl)
		})
	cmd.Long = "Waits until this node can attach new containers. A drained node cannot, so the command\n" +
		"waits for the end of a drain. `stellar status --wait` does not."
	cmd.Example = "  stellar wait ready --timeout 2m"
	cmd.Flags().BoolVar(&ignoreContainerd, "ignore-containerd", false, "do not wait for a containerd that is not running")
	return cmd
}

// condition looks once: nil when it is so, a notYet when to
// look again, anything else when to give up.
type condition func(ctx context.Context) error

// notYet says why it is not so yet.
type notYet struct{ reason string }

func (e notYet) Error() string { return e.reason }

// poll looks until the condition holds. An agent that cannot be reached is no
// reason to give up, one that has ended with an error is. When ctx's time is over, the error is a timeout that says
// what was last seen.
func (a *app) poll(ctx context.Context, what string, cond condition) error {
	address, err := a.agentAddress()
	if err != nil {
		return err
	}
	end := endWatch{path: pathOfEnd(address), out: a.stderr}
	last := "no answer"
	for attempt := 0; ; attempt++ {
		err := cond(ctx)
		switch code := api.CodeOf(err); {
		case err == nil:
			return nil
		case errors.As(err, new(notYet)), code == api.CodeUnreachable, code == api.CodeNotInitialized, code == api.CodeNoLeader:
			last = err.Error()
			if code == api.CodeUnreachable {
				if err := end.look(time.Now()); err != nil {
					return err
				}
			}
		case ctx.Err() == nil:
			return err
		}
		if chans.Sleep(ctx, backoff.Delay(attempt, firstPause, lastPause)) {
			continue
		}
		if errors.Is(ctx.Err(), context.Canceled) {
			return ctx.Err()
		}
		return api.Errorf(api.CodeTimeout, "%s: %s", what, last).WithHint("`stellar status` shows what is missing")
	}
}

// readyNow holds when the node is ready and nothing needs a human. Each report
// seen is left in *seen, which may be nil.
func readyNow(cl *client.Client, seen *api.StatusReport) condition {
	return func(ctx context.Context) error {
		r, err := cl.Status(ctx)
		if err != nil {
			return err
		}
		if seen != nil {
			*seen = r
		}
		if seen == nil {
			r = withoutPartialFailures(r)
		}
		return checkReady(r)
	}
}

// withoutPartialFailures drops the checks that make a report unhealthy although the node is ready, such as the check for a
// peer that is cut off.
func withoutPartialFailures(r api.StatusReport) api.StatusReport {
	r.Checks = slices.DeleteFunc(r.Checks, func(c api.Check) bool {
		return cause.KindOf(c.Name).Is(cause.KeepsReady)
	})
	return r
}

// checkReady returns a notYet if the report has an error, or if the node is still starting.
func checkReady(r api.StatusReport) error {
	if bad := notOK(r, api.Err); bad != "" {
		return notYet{bad}
	}
	if err := checkOK(r, api.CheckReady); err != nil {
		return err
	}
	if pending, ok := r.Check(cause.CheckDockerPending); ok {
		return notYet{pending.Reason}
	}
	return nil
}

// attachesNow is like readyNow, but does not hold on a drained node.
func attachesNow(cl *client.Client) condition {
	return func(ctx context.Context) error {
		r, err := cl.Status(ctx)
		if err != nil {
			return err
		}
		if err := checkReady(withoutPartialFailures(r)); err != nil {
			return err
		}
		if member, _ := r.Check(cause.CheckMembership); member.State == api.Warn {
			return notYet{member.Reason}
		}
		return nil
	}
}

// readyExceptContainerd is like attachesNow, but also holds when the node is up and containerd is not connected.
func readyExceptContainerd(cl *client.Client) condition {
	return func(ctx context.Context) error {
		r, err := cl.Status(ctx)
		if err != nil {
			return err
		}
		// The agent reports this check only once the node is up.
		if c, isUp := r.Check(cause.CheckContainerd); isUp && c.State != api.OK {
			return nil
		}
		return attachesNow(cl)(ctx)
	}
}

// leaderNow holds when a leader is known.
func leaderNow(cl *client.Client, _ *api.StatusReport) condition {
	return func(ctx context.Context) error {
		r, err := cl.Status(ctx)
		if err != nil {
			return err
		}
		return checkOK(r, api.CheckLeader)
	}
}

func checkOK(r api.StatusReport, name string) error {
	c, ok := r.Check(name)
	switch {
	case !ok:
		return notYet{"the agent does not report the check " + name}
	case c.State != api.OK:
		return notYet{name + ": " + orNone(c.Reason)}
	}
	return nil
}

// waitStatusCommand waits for cond; unmet begins the error after the timeout.
func (a *app) waitStatusCommand(name, short, unmet string, cond func(*client.Client, *api.StatusReport) condition) *cobra.Command {
	cmd := &cobra.Command{Use: name, Short: short, Args: cobra.NoArgs}
	return a.callAt(stageNone, cmd, waitTimeout, func(ctx context.Context, cl *client.Client, _ []string, _, _ io.Writer) error {
		return a.poll(ctx, unmet, cond(cl, nil))
	})
}

func (a *app) waitEndpointCommand() *cobra.Command {
	var refs refFlags
	cmd := &cobra.Command{
		Use: "endpoint CONTAINER", Short: "Wait until a container is attached", Args: cobra.ExactArgs(1), ValidArgsFunction: a.completeEndpoints,
		Long:    "The container need not exist yet. Exit code 5 if it is rejected.\n\n" + meaningOfContainer,
		Example: "  stellar wait endpoint web --timeout 10s",
	}
	refs.add(cmd)
	return a.callAt(stageNone, cmd, waitTimeout, func(ctx context.Context, cl *client.Client, args []string, _, _ io.Writer) error {
		ref := refs.ref(args[0])
		return a.poll(ctx, ref.String()+" has no network", func(ctx context.Context) error {
			d, err := cl.Endpoint(ctx, ref)
			switch {
			case api.CodeOf(err) == api.CodeNotFound:
				return notYet{err.Error()}
			case err != nil:
				return err
			case d.Up():
				return nil
			case d.State == api.StateRejected:
				return api.Errorf(api.CodeUnhealthy, "%s is rejected: %s", d.Ref(), orNone(d.Reason))
			}
			return notYet{d.State + ": " + orNone(d.Reason)}
		})
	})
}

func (a *app) waitRouteCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "route PREFIX", Short: "Wait until this node has a route to a subnet", Args: cobra.ExactArgs(1),
		Long: "PREFIX is a subnet as shown by `stellar ipam ls`; it need not be allocated yet. The command\n" +
			"keeps waiting while the route's state is conflict or not-adjacent.",
		Example: "  stellar wait route 10.64.4.0/22",
	}
	return a.callAt(stageNone, cmd, waitTimeout, func(ctx context.Context, cl *client.Client, args []string, _, _ io.Writer) error {
		to, err := api.ParseTarget(args[0])
		if err != nil {
			return err
		}
		return a.poll(ctx, "no route to "+to.String(), func(ctx context.Context) error {
			all, err := cl.Routes(ctx)
			if err != nil {
				return err
			}
			for _, r := range all {
				if r.Destination == to && r.State == api.RouteOK {
					return nil
				}
				if r.Destination == to {
					return notYet{r.State + ": " + orNone(r.Reason)}
				}
			}
			return notYet{"no node owns that subnet"}
		})
	})
}
