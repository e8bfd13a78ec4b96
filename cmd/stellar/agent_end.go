package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/base/hint"
)

// agentEnd is what an agent that ends with an error leaves beside its socket, for those
// who wait for it. One that starts, or ends without an error, removes it.
type agentEnd struct {
	Error string `json:"error"`
	// Supervised: systemd starts the agent again.
	Supervised bool `json:"supervised"`
}

const endSuffix = ".ended"

// runRecordingEnd runs the agent, and writes an agentEnd if it fails.
func (c *agentCmd) runRecordingEnd(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	path := c.endPath()
	if conn, err := net.Dial("unix", path[:len(path)-len(endSuffix)]); err == nil {
		conn.Close() // another agent serves there
		return c.run(ctx, args, stdout, stderr)
	}
	defer markRunning(strings.TrimSuffix(path, endSuffix))()
	_ = os.Remove(path) // it need not be there
	err := c.run(ctx, args, stdout, stderr)
	if err == nil || ctx.Err() != nil {
		return err
	}
	if restoreErr := c.restoreExits(); restoreErr != nil {
		err = errors.Join(err, restoreErr)
	}
	end := agentEnd{Error: err.Error(), Supervised: c.app.getenv("INVOCATION_ID") != ""}
	text, e := json.Marshal(end)
	if e == nil {
		e = os.MkdirAll(filepath.Dir(path), 0o755)
	}
	if e == nil {
		e = atomicfile.Write(path, text, 0o644)
	}
	if e != nil {
		c.app.debugLog().Debug("the end is not left for those who wait", "err", e)
	}
	return err
}

// endPath is where the agent's end goes, also when its configuration cannot be read.
func (c *agentCmd) endPath() string {
	src := config.Source{File: c.file, Getenv: c.app.getenv, Flags: func(cfg *config.Config) { _ = c.apply(cfg, c.app.address) }}
	address, err := config.LoadAddress(src)
	if err != nil {
		cfg := config.DefaultConfig()
		src.Flags(&cfg)
		address = cfg.SocketAddress()
	}
	return pathOfEnd(address)
}

func pathOfEnd(address string) string {
	path, err := api.SocketPath(address)
	if err != nil {
		path, _ = api.SocketPath(api.DefaultAddress)
	}
	return path + endSuffix
}

// startPatience is how long an agent may take from its start until it has removed the
// end of the one before.
const startPatience = 2 * time.Second

// endWatch tells a command that waits for the agent that there is none to wait for.
type endWatch struct {
	path  string
	out   io.Writer
	since time.Time // when the end was first seen
	said  string
}

// look is asked after each attempt that found nobody. Its error ends the wait; an agent
// that systemd starts again is waited for, and why it ended is said at once.
func (w *endWatch) look(now time.Time) error {
	text, err := os.ReadFile(w.path)
	var end agentEnd
	if err != nil || json.Unmarshal(text, &end) != nil {
		w.since = time.Time{}
		return nil
	}
	if w.since.IsZero() {
		w.since = now
	}
	switch {
	case end.Supervised && w.said != end.Error:
		w.said = end.Error
		fmt.Fprintf(w.out, "the agent failed and is restarting: %s\n", printable(end.Error))
	case !end.Supervised && now.Sub(w.since) >= startPatience:
		return api.Errorf(api.CodeUnhealthy, "the agent has failed: %s", end.Error).WithHint("fix the cause, then: " + hint.Start(hint.Agent).Quoted())
	}
	return nil
}
