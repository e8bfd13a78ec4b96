package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
)

// Without a leader, a node answers from its replica of the cluster's state, which may be out of date. This file decides
// what each command then does, so that no command presents old state as current.

// replicaUse says how a command's result depends on the replica.
type replicaUse struct {
	// shows: the output comes from the replica. It gets a warning on standard error, and the field "replica" in JSON.
	shows bool
	// resolves: the command looks names up in the replica. Until the replica has caught up, it cannot tell that a name
	// does not exist.
	resolves bool
	// incomplete is set for a command that must cover every node. It is the code with which the command fails for a node
	// that it cannot ask, and therefore also until the replica has caught up.
	incomplete api.Code
}

// replicaUseOf returns the zero replicaUse for a command that concerns only this node, or that reports the state of Raft itself.
func replicaUseOf(cmd *cobra.Command, args []string) replicaUse {
	isSet := func(flag string) bool { return cmd.Flags().Lookup(flag).Value.String() == "true" }
	shows, resolves := replicaUse{shows: true, resolves: true}, replicaUse{resolves: true}
	switch strings.TrimPrefix(cmd.CommandPath(), "stellar ") {
	case "client ls", "cluster backup", "cluster token ls", "dns ls", "dns query", "docker ls", "network grants", "network inspect", "network ls",
		"port ls", "raft hash", "raft snapshot save", "route export", "route ls", "route sync", "service ls", "trace":
		return shows
	case "ipam ls", "ipam show", "node inspect", "node ls":
		if !isSet("linearizable") {
			return shows
		}
	case "cluster set", "node set":
		if !strings.Contains(strings.Join(args, " "), "=") {
			return shows
		}
		return resolves
	case "endpoint ls", "ps":
		if isSet("all-nodes") {
			return replicaUse{shows: true, incomplete: api.CodeUnreachable}
		}
	case "ipam check":
		if isSet("this-node") {
			return shows
		}
		return replicaUse{shows: true, incomplete: api.CodeUnhealthy}
	case "connectivity test":
		return replicaUse{shows: true, resolves: true, incomplete: api.CodeUnhealthy}
	case "client add", "client rm", "cluster token revoke", "dns rm", "dns set", "events", "ipam release", "ipam reserve",
		"network allow", "network create", "network deny", "network rm", "network set", "node drain", "node rm", "ping", "port add", "port rm",
		"raft demote", "raft promote", "raft remove", "raft transfer-leader", "run", "service add":
		return resolves
	}
	return replicaUse{}
}

const (
	notCaughtUpText = "no leader has answered since this node's agent started"
	hintNoLeader    = "`stellar check` names the cause"
)

// staleWarnings has the warning for each state of a replica that may be out of date.
var staleWarnings = map[api.ReplicaState]string{
	api.ReplicaLeaderless:  "no leader answers, so this result may be out of date",
	api.ReplicaNotCaughtUp: notCaughtUpText + ", so this result may be out of date",
}

// replicaState returns the state that the agent last reported, or "" if the command has not asked.
func (a *app) replicaState() api.ReplicaState {
	if state := a.replica.Load(); state != nil {
		return *state
	}
	return ""
}

// askReplicaState is for the commands that do not wait for the node, and so do not learn the state from app.connect. They
// work without the agent too, so an error is ignored.
func (a *app) askReplicaState(ctx context.Context) {
	cl, err := a.dial()
	if err != nil {
		return
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if state, err := cl.ReplicaState(ctx); err == nil {
		a.replica.Store(&state)
	}
}

// staleReplica returns the replica's state if the command's output may be out of date, and "" otherwise.
func (a *app) staleReplica() api.ReplicaState {
	if state := a.replicaState(); a.replicaUse.shows && staleWarnings[state] != "" {
		return state
	}
	return ""
}

// qualifyResult takes a command's error, which may be nil, and returns the error to report. It prints the warning about
// an output that may be out of date.
func (a *app) qualifyResult(err error) error {
	if a.replicaState() == api.ReplicaNotCaughtUp {
		code := api.CodeOf(err)
		lacksName := a.replicaUse.resolves && code == api.CodeNotFound || errors.Is(err, ipam.ErrNetworkNotFound)
		switch {
		case code == api.CodeNotInitialized:
			return api.Errorf(api.CodeNoLeader, "this node has no copy of the cluster's state yet: "+notCaughtUpText).WithHint(hintNoLeader)
		case lacksName:
			return api.Errorf(api.CodeNoLeader, "%w, as far as this node knows: "+notCaughtUpText, err).WithHint(hintNoLeader)
		case err == nil && a.replicaUse.incomplete != "":
			return api.Errorf(a.replicaUse.incomplete, "nodes may be missing from this result: "+notCaughtUpText).WithHint(hintNoLeader)
		}
	}
	if state := a.staleReplica(); state != "" && api.CodeOf(err) != api.CodeNoLeader {
		a.warn("%s", staleWarnings[state])
	}
	return err
}

// printResultJSON is printJSON for a command's result. It appends the field "replica" if the result may be out of date.
func (a *app) printResultJSON(w io.Writer, kind string, v any) error {
	data, err := envelope(kind, v)
	if err != nil {
		return err
	}
	if state := a.staleReplica(); state != "" {
		data = fmt.Appendf(bytes.TrimSuffix(data, []byte("}")), `,"replica":%q}`, state)
	}
	return printIndented(w, data)
}

// refuseOldReplica returns an error if the replica has not caught up. consequence says what that would mean for the result.
func (a *app) refuseOldReplica(consequence string) error {
	if a.replicaState() != api.ReplicaNotCaughtUp {
		return nil
	}
	return api.Errorf(api.CodeNoLeader, "%s, so %s", notCaughtUpText, consequence).WithHint(hintNoLeader)
}
