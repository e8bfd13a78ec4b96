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
)

// runningSuffix names the file beside the socket that an agent keeps locked while its process runs.
// The lock tells an agent that has not opened its socket yet from one that is not there.
const runningSuffix = ".running"

// markRunning takes that lock. Without it, commands only do not wait, so errors are ignored.
func markRunning(socket string) (unmark func()) {
	_ = os.MkdirAll(filepath.Dir(socket), 0o755)
	f, err := os.OpenFile(socket+runningSuffix, os.O_WRONLY|os.O_CREATE|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0o644)
	if err != nil {
		return func() {}
	}
	_ = f.Chmod(0o644) // whatever the umask is
	if unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_WRLCK}) != nil {
		return func() { _ = f.Close() }
	}
	return func() {
		_ = os.Remove(f.Name())
		_ = f.Close()
	}
}

// socketPending reports whether an agent runs but does not listen at socket.
func socketPending(socket string) bool {
	f, err := os.OpenFile(socket+runningSuffix, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }() // only read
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

// stage is how far an agent must have started for a command.
type stage int

const (
	stageNone   stage = iota // the command waits by itself
	stageSocket              // it answers
	stageNode                // its node is up, or has no cluster
)

// connect returns a client once a starting agent has reached the stage. It waits within --timeout, and
// leaves all other failures to the command's first call.
func (a *app) connect(ctx context.Context, need stage) (*client.Client, error) {
	cl, err := a.dial()
	if err != nil {
		return nil, err
	}
	address, _ := a.agentAddress() // dial has checked it
	socket, _ := api.SocketPath(address)
	waiting, cancel := context.WithTimeout(ctx, cmp.Or(a.timeout, callTimeout))
	defer cancel()
	var last error
	defer a.progress().Set(a.progress().Text())
	for attempt := 0; ; attempt++ {
		starting := stillStarting(waiting, cl, socket, need)
		if starting == nil && (last == nil || waiting.Err() == nil) {
			return cl, nil
		}
		if last = cmp.Or(starting, last); a.output != formatJSON {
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

// stillStarting says what a starting agent is doing; nil if it has reached the stage, or is not starting.
func stillStarting(ctx context.Context, cl *client.Client, socket string, need stage) error {
	var err error
	if need == stageNode {
		// RaftStats needs no leader, so that code can only mean that the node is not up.
		if _, err = cl.RaftStats(ctx); api.CodeOf(err) == api.CodeNoLeader {
			return err
		}
	}
	if (need == stageSocket || api.CodeOf(err) == api.CodeUnreachable) && socketPending(socket) {
		return api.Errorf(api.CodeUnreachable, "the agent runs, but has not opened %s", socket).WithHint("`journalctl -u stellar -n 50` shows what it is doing")
	}
	return nil
}
