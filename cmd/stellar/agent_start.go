package main

import (
	"cmp"
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/backoff"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/hint"
)

// runningSuffix is appended to the socket's path to name a lock file. The agent holds the lock while it runs, so that
// commands can tell a starting agent from a stopped agent.
const runningSuffix = ".running"

// markRunning takes a file lock to tell other commands that the agent is running. It ignores errors, because a missing
// lock does little harm: commands just do not wait for the agent to finish starting.
func markRunning(socket string) (unmark func()) {
	_ = os.MkdirAll(filepath.Dir(socket), 0o755)
	f, err := os.OpenFile(socket+runningSuffix, os.O_WRONLY|os.O_CREATE|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0o644)
	if err != nil {
		return func() {}
	}
	_ = f.Chmod(0o644) // All users must be able to read the file, regardless of the umask.
	if unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_WRLCK}) != nil {
		return func() { _ = f.Close() }
	}
	return func() {
		_ = os.Remove(f.Name())
		_ = f.Close()
	}
}

// socketPending reports whether the agent is running but has not opened its socket yet.
func socketPending(socket string) bool {
	f, err := os.OpenFile(socket+runningSuffix, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }() // The file was only read.
	lock := unix.Flock_t{Type: unix.F_RDLCK}
	if unix.FcntlFlock(f.Fd(), unix.F_OFD_GETLK, &lock) != nil || lock.Type == unix.F_UNLCK {
		return false
	}
	conn, err := net.Dial("unix", socket)
	if err == nil {
		_ = conn.Close()
	}
	return errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ECONNREFUSED)
}

// stage is the point in the agent's startup that a command waits for.
type stage int

const (
	stageNone   stage = iota // do not wait for the agent
	stageSocket              // the agent accepts connections
	stageNode                // the node has started, or is not a member of a cluster
)

// connect returns a client for the agent. If the agent is still starting, connect waits until it reaches the given
// stage, or until --timeout expires. If the agent is not running, connect succeeds, and the command's first call fails.
func (a *app) connect(ctx context.Context, need stage) (*client.Client, error) {
	cl, err := a.dial()
	if err != nil {
		return nil, err
	}
	address, _ := a.agentAddress() // a.dial has already validated the address.
	socket, _ := api.SocketPath(address)
	waiting, cancel := context.WithTimeout(ctx, cmp.Or(a.timeout, callTimeout))
	defer cancel()
	var last error
	defer a.progress().Set(a.progress().Text())
	for attempt := 0; ; attempt++ {
		starting := a.stillStarting(waiting, cl, socket, need)
		if starting == nil && (last == nil || waiting.Err() == nil) {
			return cl, nil
		}
		last = cmp.Or(starting, last)
		if a.output != formatJSON {
			a.progress().Set("waiting for the agent to start (" + last.Error() + ")")
		}
		if !chans.Sleep(waiting, backoff.Delay(attempt, firstPause, lastPause)) {
			cl.Close()
			if errors.Is(ctx.Err(), context.Canceled) {
				return nil, ctx.Err()
			}
			return nil, last
		}
	}
}

// stillStarting checks whether the agent has yet to reach the given stage of its startup. If so, it returns an error
// that describes the agent's progress. It returns nil if the agent has reached that stage, or is not running at all.
// At stageNode, it also records the state of the node's replica.
func (a *app) stillStarting(ctx context.Context, cl *client.Client, socket string, need stage) error {
	var err error
	if need == stageNode {
		// ReplicaState works without a leader, so CodeNoLeader here means that the node is still starting.
		var state api.ReplicaState
		if state, err = cl.ReplicaState(ctx); api.CodeOf(err) == api.CodeNoLeader {
			return err
		}
		a.replica.Store(&state)
	}
	mayLackSocket := need == stageSocket || api.CodeOf(err) == api.CodeUnreachable
	if mayLackSocket && socketPending(socket) {
		return api.Errorf(api.CodeUnreachable, "the agent runs, but has not opened %s", socket).WithHint(hint.AgentLog().Quoted() + " shows what it is doing")
	}
	return nil
}
