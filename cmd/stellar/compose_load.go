package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/linux/hostaddr"
	"stellar.io/stellar/internal/runtime/compose"
	"stellar.io/stellar/internal/runtime/nerdctl"
)

var (
	// minNerdctl is the oldest supported version. Versions before mergeNerdctl cannot read the override at all.
	minNerdctl   = nerdctl.Version{2, 2}
	mergeNerdctl = nerdctl.Version{2, 0}
)

// load lets nerdctl read the project, and plans it. If nerdctl refuses the files, its message and
// its exit code are the result.
func (c *composeCmd) load(ctx context.Context) (err error) {
	if err := errors.Join(c.checkVersion(ctx), c.line.FindFiles(c.app.getenv)); err != nil {
		return err
	}
	for i, file := range c.line.Files {
		if c.line.Files[i], err = c.app.rereadable(file); err != nil {
			return err
		}
	}
	if c.line.EnvFile, err = c.app.rereadable(c.line.EnvFile); err != nil {
		return err
	}
	c.files = len(c.line.Files)
	project, err := c.readWithProfiles(ctx)
	if failure, ok := errors.AsType[*configError](err); ok {
		_, _ = c.log.Write(failure.stderr) // it never fails
		return exitStatusOf(failure.ProcessState)
	}
	if err != nil {
		return err
	}
	c.oneOff = c.newOneOff(project.Name)
	c.plan = compose.NewPlan(project, c.oneOff)
	return nil
}

func (c *composeCmd) checkVersion(ctx context.Context) error {
	const upgrade = "get a newer one from https://github.com/containerd/nerdctl/releases, or pass --engine docker"
	switch version := c.client().Version(ctx); {
	case version.Before(mergeNerdctl):
		return api.Errorf(api.CodeNotFound, "`stellar compose` needs nerdctl %s or later, and %s is %s", minNerdctl, c.path, version).WithHint(upgrade)
	case version.Before(minNerdctl) && c.line.Creates():
		c.app.warn("`stellar compose` supports nerdctl %s or later, and %s is %s: %s", minNerdctl, c.path, version, upgrade)
	}
	return nil
}

// readWithProfiles enables the profiles that Docker would and nerdctl does not: those of COMPOSE_PROFILES,
// and of the named services.
func (c *composeCmd) readWithProfiles(ctx context.Context) (*compose.Project, error) {
	project, err := c.read(ctx, c.line.Profiles)
	if err != nil {
		return nil, err
	}
	given := len(c.line.Profiles)
	if given == 0 {
		c.line.Profiles = strings.Fields(strings.ReplaceAll(project.Profiles, ",", " "))
	}
	if slices.ContainsFunc(c.line.Services(), func(name string) bool { _, ok := project.Services[name]; return !ok }) {
		if all, err := c.read(ctx, []string{"*"}); err == nil { // else the service is reported as missing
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

// configError is returned when nerdctl refuses the files.
type configError struct {
	*exec.ExitError
	stderr []byte
}

// read returns the project of the user's files with some profiles.
func (c *composeCmd) read(ctx context.Context, profiles []string) (*compose.Project, error) {
	line := *c.line
	line.Profiles, line.Files = profiles, slices.Clone(line.Files[:c.files])
	if c.files > 0 {
		probe, err := memoryFile([]byte(compose.ProfilesProbe))
		if err != nil {
			return nil, err
		}
		line.Files = append(line.Files, probe)
	}
	var stderr bytes.Buffer // its warnings come again with the verb
	cmd := exec.CommandContext(ctx, c.path, line.Compose(nil, "config")...)
	cmd.Stderr = &stderr
	config, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && ctx.Err() == nil {
		return nil, &configError{exit, stderr.Bytes()}
	}
	if err != nil {
		return nil, errors.Join(ctx.Err(), err)
	}
	return compose.Parse(config)
}

// requireServices returns an error if one of them is not in the project.
func (c *composeCmd) requireServices(names ...string) error {
	for _, name := range names {
		if !c.plan.Has(name) {
			return fmt.Errorf("no such service: %s", name)
		}
	}
	return nil
}

// orphans returns the containers whose service is in no profile of the files, if --remove-orphans asks to remove
// them. Otherwise it warns of them.
func (c *composeCmd) orphans(ctx context.Context, existing []compose.Container) []compose.Container {
	list := where(existing, func(k compose.Container) bool { return !c.plan.Has(k.Service()) })
	if len(list) == 0 {
		return nil
	}
	all, err := c.read(ctx, []string{"*"})
	if err != nil {
		if c.line.Switch("remove-orphans") {
			c.app.warn("removing no orphans, because some profile has an error; see `stellar compose --profile '*' config`")
		}
		return nil
	}
	list = where(list, func(k compose.Container) bool { _, ok := all.Services[k.Service()]; return !ok })
	if c.line.Switch("remove-orphans") {
		return list
	}
	for _, k := range list {
		c.app.warn("the container %s is an orphan: the files have no service %s; --remove-orphans removes it", k.Name, k.Service())
	}
	return nil
}

// setHostGateway tells nerdctl the address for host-gateway, unless the user has.
func (a *app) setHostGateway() error {
	if addr := hostaddr.ForContainers(); addr.IsValid() && compose.ReadNerdctlConfig(a.getenv).HostGatewayIP == "" {
		return os.Setenv(compose.HostGatewayVariable, addr.String())
	}
	return nil
}

// hasIptables reports whether nerdctl finds iptables, without which it refuses each port.
func hasIptables() bool {
	_, err := exec.LookPath("iptables")
	return err == nil
}
