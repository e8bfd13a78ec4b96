package main

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
)

// callFunc is a runFunc with a client of the agent.
type callFunc func(ctx context.Context, cl *client.Client, args []string, stdout, stderr io.Writer) error

// call is attach for a command that calls the agent. It waits for a node that is starting.
func (a *app) call(cmd *cobra.Command, timeout time.Duration, do callFunc) *cobra.Command {
	return a.callAt(stageNode, cmd, timeout, do)
}

// callAt is call for a command that also works at an earlier stage of the agent's start.
func (a *app) callAt(need stage, cmd *cobra.Command, timeout time.Duration, do callFunc) *cobra.Command {
	return a.attach(cmd, timeout, func(ctx context.Context, args []string, stdout, stderr io.Writer) error {
		cl, err := a.connect(ctx, need)
		if err != nil {
			return err
		}
		defer cl.Close()
		return withServerNames(cmd, cl, do(ctx, cl, args, stdout, stderr))
	})
}

// freshness is the flag of reads of the replicated state.
type freshness struct{ linearizable bool }

func (f *freshness) add(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.linearizable, "linearizable", false, "read the latest committed state; fails without a leader")
}

// of returns the client that reads as fresh as was asked for.
func (f *freshness) of(cl *client.Client) *client.Client {
	if f.linearizable {
		return cl.Linearizable()
	}
	return cl
}

// complete offers the shell the names of what list returns; none if the agent does not answer.
func complete[T any](a *app, cmd *cobra.Command, list func(*client.Client, context.Context) ([]T, error), name func(T) string) ([]string, cobra.ShellCompDirective) {
	ctx, cancel := context.WithTimeout(cmd.Context(), time.Second)
	defer cancel()
	cl, err := a.dial()
	if err != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	defer cl.Close()
	items, _ := list(cl, ctx) // empty after an error
	var names []string
	for _, item := range items {
		names = append(names, name(item))
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}

// completeNodes offers the names of the nodes as the first argument.
func (a *app) completeNodes(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return complete(a, cmd, (*client.Client).Nodes, nodeList.name)
}

// callEach calls do for each target and joins the errors. It goes on past a failure, unless the
// agent does not answer.
func callEach[T, R any](ctx context.Context, targets []T, do func(context.Context, T) (R, error)) (done []R, failed error) {
	for _, target := range targets {
		r, err := do(ctx, target)
		if err == nil {
			done = append(done, r)
		}
		failed = errors.Join(failed, err)
		if code := api.CodeOf(err); code == api.CodeUnreachable || code == api.CodeTimeout {
			break
		}
	}
	return done, failed
}
