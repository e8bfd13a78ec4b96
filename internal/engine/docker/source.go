package docker

import (
	"cmp"
	"context"
	"path/filepath"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/engine/compose"
)

// recordFiles tells the agent where the project's files are, for `stellar check`. override is "" if none is saved.
func (c *Compose) recordFiles(ctx context.Context, cl *client.Client, override string) {
	hasRecord := len(c.cluster.Local.Here()) > 0
	if c.line.Switch("dry-run") || !hasRecord {
		return
	}
	if err := c.cluster.RecordFiles(ctx, cl, c.composeFiles(override)); err != nil {
		c.env.Warn("`stellar check` will not find this project's files: %v", err)
	}
}

// composeFiles returns the absolute paths of the project's files. It returns nil if a later command could not read the
// files again, for example because a file came from a pipe.
func (c *Compose) composeFiles(override string) *api.ComposeFiles {
	isPiped := func(path string) bool { return strings.HasPrefix(path, engine.MemoryFiles) }
	if len(c.userFiles) == 0 || slices.ContainsFunc(slices.Concat(c.userFiles, c.line.EnvFiles), isPiped) {
		return nil
	}
	dir := cmp.Or(c.line.Value("project-directory"), c.line.Value("workdir"), filepath.Dir(c.userFiles[0]))
	files := &api.ComposeFiles{Directory: absolute(dir), Command: c.typed}
	for _, path := range c.userFiles {
		files.Files = append(files.Files, absolute(path))
	}
	for _, path := range c.line.EnvFiles {
		files.EnvFiles = append(files.EnvFiles, absolute(path))
	}
	if override != "" {
		files.Override = absolute(override)
	}
	return files
}

// isLostOverride reports whether path refers to a Stellar override file that does not exist. Either the file was
// deleted, or this command is about to create it.
func (c *Compose) isLostOverride(ctx context.Context, path string) bool {
	if !compose.IsMissing(path) {
		return false
	}
	if c.line.Verb == compose.OverrideVerb && absolute(c.line.Value("output")) == absolute(path) {
		return true
	}
	cl, err := c.env.Dial()
	if err != nil {
		return false
	}
	defer cl.Close()
	// If the lookup fails, the list is empty and this function returns false. Docker then reports the missing file.
	all, _, _ := compose.Placements(ctx, c.env, cl)
	return slices.ContainsFunc(all, func(p api.Placement) bool { return filesOf(p) != nil && filesOf(p).Override == absolute(path) })
}

// filesOf returns the recorded paths of a project's compose files. It returns nil unless p describes a Docker project
// on this machine.
func filesOf(p api.Placement) *api.ComposeFiles {
	if p.Source == nil {
		return nil
	}
	return p.Source.Docker
}

// absolute returns path as an absolute path, or unchanged if the working directory no longer exists.
func absolute(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		return abs
	}
	return path
}
