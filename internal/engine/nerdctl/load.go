package nerdctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/versions"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/engine/compose"
)

const (
	// minNerdctl is the oldest supported version of nerdctl. mergeNerdctl is the oldest version that can parse
	// Stellar's override file.
	minNerdctl   = "2.2"
	mergeNerdctl = "2.0"
)

// load reads the project through nerdctl and builds c.plan. If nerdctl rejects the files, load prints nerdctl's message and
// returns its exit status.
func (c *Compose) load(ctx context.Context) (err error) {
	if err := errors.Join(c.checkVersion(ctx), c.line.FindFiles(c.env.Getenv)); err != nil {
		return err
	}
	for i, file := range c.line.Files {
		if c.line.Files[i], err = c.env.Rereadable(file, compose.MaxFile); err != nil {
			return err
		}
	}
	if err := c.loadEnvFiles(); err != nil {
		return err
	}
	c.files = len(c.line.Files)
	project, err := c.readWithProfiles(ctx)
	if err != nil {
		return engine.PassOn(err, &c.log)
	}
	c.oneOff = c.newOneOff(project.Name)
	c.plan = newPlan(project, c.oneOff)
	return nil
}

func (c *Compose) checkVersion(ctx context.Context) error {
	const upgrade = "get a newer one from https://github.com/containerd/nerdctl/releases, or pass --engine docker"
	switch version := c.version(ctx); {
	case versions.Older(version, mergeNerdctl):
		return api.Errorf(api.CodeNotFound, "`stellar compose` needs nerdctl %s or later, and %s is %s", minNerdctl, c.path, version).WithHint(upgrade)
	case versions.Older(version, minNerdctl) && c.line.Creates():
		c.env.Warn("`stellar compose` supports nerdctl %s or later, and %s is %s: %s", minNerdctl, c.path, version, upgrade)
	}
	return nil
}

// readWithProfiles reads the project with the same profiles that Docker would enable. nerdctl on its own ignores
// COMPOSE_PROFILES and the profiles of services named on the command line.
func (c *Compose) readWithProfiles(ctx context.Context) (*compose.Project, error) {
	project, err := c.read(ctx, c.line.Profiles)
	if err != nil {
		return nil, err
	}
	given := len(c.line.Profiles)
	if given == 0 {
		c.line.Profiles = strings.Fields(strings.ReplaceAll(project.Profiles, ",", " "))
	}
	if slices.ContainsFunc(c.line.Services(), func(name string) bool { _, ok := project.Services[name]; return !ok }) {
		if all, err := c.read(ctx, []string{"*"}); err == nil { // After an error, the service is reported as missing.
			for _, name := range c.line.Services() {
				c.line.Profiles = append(c.line.Profiles, all.Services[name].Profiles...)
			}
		}
	}
	if len(c.line.Profiles) == given {
		return project, nil
	}
	return c.read(ctx, c.line.Profiles)
}

// read loads the project from the user's compose files, with the given profiles enabled.
func (c *Compose) read(ctx context.Context, profiles []string) (*compose.Project, error) {
	line := *c.line
	line.Profiles, line.Files = profiles, slices.Clone(line.Files[:c.files])
	if c.files > 0 {
		probe, err := engine.MemoryFile([]byte(profilesProbe))
		if err != nil {
			return nil, err
		}
		line.Files = append(line.Files, probe)
	}
	config, err := engine.Client{c.path}.Output(ctx, line.Compose(nil, "config")...) // Warnings are dropped here, because the main command repeats them.
	if err != nil {
		return nil, err
	}
	project, err := compose.Parse(config)
	if err != nil {
		return nil, err
	}
	c.jobs = slices.AppendSeq(c.jobs, maps.Keys(project.Jobs))
	project.Jobs = nil
	return project, nil
}

// readWhole implements compose.Cluster.ReadWhole.
func (c *Compose) readWhole(ctx context.Context) (*compose.Plan, []string, error) {
	project, err := c.read(ctx, []string{"*"})
	if err != nil {
		return nil, nil, err
	}
	return newPlan(project, nil).Plan, c.plan.Services(nil, false), nil
}

// requireServices returns an error if any of the named services is not in the project.
func (c *Compose) requireServices(names ...string) error {
	for _, name := range names {
		if slices.Contains(c.jobs, name) {
			return api.Errorf(api.CodeInvalid, "%s is a job, and nerdctl runs no jobs", name).
				WithHint("run it on a machine with Docker Compose 5.6 or later, or make it a service with a profile")
		}
		if !c.plan.Has(name) {
			return fmt.Errorf("no such service: %s", name)
		}
	}
	return nil
}

// orphans finds the containers whose service is no longer in the compose files, under any profile. With --remove-orphans it
// returns them. Otherwise it prints a warning for each and returns nil.
func (c *Compose) orphans(ctx context.Context, existing []Container) []Container {
	list := where(existing, func(k Container) bool { return !c.plan.Has(k.Service()) })
	if len(list) == 0 {
		return nil
	}
	all, err := c.read(ctx, []string{"*"})
	if err != nil {
		if c.line.Switch("remove-orphans") {
			c.env.Warn("removing no orphans, because some profile has an error; see `stellar compose --profile '*' config`")
		}
		return nil
	}
	list = where(list, func(k Container) bool { _, ok := all.Services[k.Service()]; return !ok })
	if c.line.Switch("remove-orphans") {
		return list
	}
	for _, k := range list {
		c.env.Warn("the container %s is an orphan: the files have no service %s; --remove-orphans removes it", k.Name, k.Service())
	}
	return nil
}

// profilesProbe is a compose file that makes nerdctl print the value of COMPOSE_PROFILES, which may come from .env. The
// value ends up in compose.Project.Profiles.
const profilesProbe = `x-stellar-profiles: "${COMPOSE_PROFILES:-}"`

// FindFiles fills in Files and Directory with nerdctl's defaults. This is needed because nerdctl no longer searches for
// compose files once Stellar passes its override with --file. Files stays empty if none are found.
func (c *Command) FindFiles(getenv func(string) string) error {
	start, err := filepath.Abs(c.Directory)
	if err != nil {
		return err
	}
	if len(c.Files) == 0 {
		c.Files = compose.DefaultFiles(start, getenv("COMPOSE_FILE"), getenv("COMPOSE_PATH_SEPARATOR"))
	}
	c.Files = slices.DeleteFunc(c.Files, compose.IsOverrideOrLost)
	if len(c.Files) == 0 {
		return nil
	}
	for _, file := range c.Files {
		if c.Directory == "" && file != "-" {
			c.Directory = filepath.Dir(file)
		}
	}
	c.Directory = cmp.Or(c.Directory, start)
	return nil
}

// version returns nerdctl's version, or "" if nerdctl does not tell.
func (c *Compose) version(ctx context.Context) string {
	out, _ := engine.Client{c.path}.Output(ctx, "--version") // If nerdctl cannot run, the next command reports that.
	_, version, _ := strings.Cut(string(out), "version ")
	return strings.TrimSpace(version)
}
