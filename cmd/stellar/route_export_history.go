package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/base/input"
)

// record saves the exported routes in a history file, and returns the earlier routes that must be withdrawn. The
// history is needed because FRR can delete a route only if it is given the exact next hop. The cluster may no longer
// know that next hop.
//
// If the default history file is unusable, record only prints a warning. The export is then still correct for a new
// router.
func (c *routeExport) record(e export, stderr io.Writer) ([]exported, error) {
	if c.history != "" {
		withdrawn, err := updateHistory(c.history, e.current())
		if err != nil {
			return nil, api.Errorf(api.CodeInvalid, "--history: %w", err)
		}
		return withdrawn, nil
	}
	var withdrawn []exported
	dir, err := c.app.stateDir()
	if err == nil {
		withdrawn, err = updateHistory(filepath.Join(dir, "route-export-"+filepath.Base(e.self)+".json"), e.current())
	}
	if err != nil {
		fmt.Fprintf(stderr, "Cannot record this export, so outdated routes may stay on the router: %v. Give a writable file with --history.\n", err)
	}
	return withdrawn, nil
}

// stateDir creates and returns the user's state directory for Stellar. It never creates a missing home directory.
func (a *app) stateDir() (string, error) {
	base := a.getenv("XDG_STATE_HOME")
	if !filepath.IsAbs(base) {
		home := a.getenv("HOME")
		if _, err := os.Stat(home); err != nil {
			return "", fmt.Errorf("home directory: %w", err)
		}
		base = filepath.Join(home, ".local", "state")
	}
	dir := filepath.Join(base, "stellar")
	return dir, os.MkdirAll(dir, 0o700)
}

// updateHistory adds the current routes to the history file. It returns the routes that were exported earlier but are
// no longer valid.
//
// These outdated routes stay in the file, so that later exports report them again. That is necessary because Stellar
// cannot know whether the user has applied an export to the router.
func updateHistory(path string, current []exported) (outdated []exported, err error) {
	history, err := readHistory(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var next []exported
	valid := map[exported]bool{}
	for _, r := range current {
		r.Node = "" // Routers do not know node names, so the comparison ignores them.
		valid[r], next = true, append(next, r)
	}
	for _, r := range history {
		if !r.Destination.IsValid() {
			return nil, fmt.Errorf("%s has a route without a destination", path)
		}
		r.Node = ""
		if !valid[r] {
			outdated = append(outdated, r)
		}
	}
	return outdated, atomicfile.WriteJSON(path, append(next, outdated...))
}

// maxHistory is the size in bytes of the largest history file. That is over ten times a route to each possible subnet.
const maxHistory = 64 << 20

func readHistory(path string) (history []exported, err error) {
	text, err := input.File(path, maxHistory)
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(text, &history); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return history, nil
}
