package docker

import (
	"cmp"
	"context"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/engine/compose"
)

// sudo replaces HOME and USER, and drops PWD and the user's own variables. Compose then resolves a mount such
// as ~/data to another directory, and recreates the container without its data. This file detects that beforehand.

// mountPoint identifies a mount by its service and its target path inside the container.
type mountPoint struct{ service, target string }

// mountSources returns the host path or the volume name of each mount that the compose file declares.
func mountSources(p *compose.Project) map[mountPoint]string {
	sources := map[mountPoint]string{}
	for name, s := range p.Services {
		add := func(dir, target, source string) {
			if !path.IsAbs(target) {
				target = path.Join(dir, target)
			}
			if source != "" {
				sources[mountPoint{name, path.Clean(target)}] = unescape(source)
			}
		}
		for _, m := range s.Volumes {
			add("/", m.Target, cmp.Or(p.Volumes[m.Source].Name, m.Source))
		}
		for _, m := range s.Secrets {
			add("/run/secrets", cmp.Or(m.Target, m.Source), p.Secrets[m.Source].File)
		}
		for _, m := range s.Configs {
			add("/", cmp.Or(m.Target, m.Source), p.Configs[m.Source].File)
		}
	}
	return sources
}

// mountChange describes a mount whose source would change if compose recreated the container.
type mountChange struct {
	mountPoint
	container container
	from, to  string
}

func mountChanges(containers []container, sources map[mountPoint]string) (changes []mountChange) {
	for _, c := range containers {
		for _, m := range c.Mounts {
			point := mountPoint{c.service(), path.Clean(m.Destination)}
			if from, to := cmp.Or(m.Name, m.Source), sources[point]; to != "" && !sameSource(from, to) {
				changes = append(changes, mountChange{point, c, from, to})
			}
		}
	}
	return changes
}

func sameSource(a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	sameFile := errA == nil && errB == nil && os.SameFile(infoA, infoB)
	sameHostPath := path.IsAbs(a) && sameFile
	return path.Clean(a) == path.Clean(b) || sameHostPath
}

// checkMounts checks that running as root will not disconnect containers from their data. For example, sudo changes
// HOME, so a mount of ~/data becomes /root/data. For an existing mount, such a change is an error. A new mount in
// root's home directory only causes a warning.
func (c *Compose) checkMounts(ctx context.Context, services []string) error {
	sources := mountSources(c.project)
	maps.DeleteFunc(sources, func(p mountPoint, _ string) bool { return !slices.Contains(services, p.service) })
	if os.Geteuid() != 0 || len(sources) == 0 {
		return nil
	}
	containers, err := projectContainers(ctx, c.path, c.plan.Project)
	if err != nil {
		return err
	}
	if changes := mountChanges(containers, sources); len(changes) > 0 {
		for _, variable := range c.variables(ctx) {
			if err := c.refuseChangesBy(ctx, variable, changes); err != nil {
				return err
			}
		}
	}
	for _, existing := range containers {
		for _, m := range existing.Mounts {
			delete(sources, mountPoint{existing.service(), path.Clean(m.Destination)})
		}
	}
	c.warnOfRootHome(ctx, sources)
	return ctx.Err()
}

// refuseChangesBy returns an error if the given environment variable may have changed a mount's source by accident. A
// value that the user set on purpose is not an error.
func (c *Compose) refuseChangesBy(ctx context.Context, variable string, changes []mountChange) error {
	changes = slices.DeleteFunc(slices.Clone(changes), func(m mountChange) bool { return c.isIntended(variable, m) })
	if len(changes) == 0 {
		return nil
	}
	probed := c.sourcesWithOtherValue(ctx, variable)
	for _, m := range changes {
		if source := probed[m.mountPoint]; source == "" || source == m.to {
			continue
		}
		return api.Errorf(api.CodeConflict, "%s mounts %s at %s, and would mount %s instead, because that mount depends on $%s in root's environment; nothing was changed",
			m.container.name(), m.from, m.target, m.to, variable).
			WithHint("to keep the mount, begin the command with `sudo " + variable + `="$` + variable + "\"`, or type it without sudo as a member of the group stellar; " +
				"to change the mount, first type `sudo docker compose up -d --no-deps " + shellescape.Quote(m.service) + "`, with your -f and -p flags")
	}
	return nil
}

// identityVariables lists the environment variables that describe the current user. sudo and su set them for root.
var identityVariables = []string{"HOME", "USER", "LOGNAME", "USERNAME", "MAIL", "XDG_RUNTIME_DIR"}

// isIntended reports whether an environment variable seems to have the value that the user wants.
//
// A mount's source can depend on a variable, as in $HOME/data, and m is a mount whose source is about to change. A
// false result means that sudo may have caused this by replacing or removing the variable.
func (c *Compose) isIntended(variable string, m mountChange) bool {
	value := c.env.Getenv(variable)
	switch {
	case value == "":
		// The variable is unset, so compose looks it up in an env file such as .env. That is fine unless the user had
		// set the variable in the shell and sudo removed it.
		return c.inEnvFile(variable) && !wasDropped(variable)
	case variable == "HOME":
		// If the existing mount lies under the current $HOME, then HOME is not the reason why its source differs now.
		return isBelow(m.from, value)
	case slices.Contains(identityVariables, variable):
		return slices.Contains(strings.Split(m.from, "/"), path.Base(value))
	}
	return true
}

func isBelow(file, dir string) bool { return strings.HasPrefix(file+"/", path.Clean(dir)+"/") }

// sourcesWithOtherValue reloads the project with the variable set to a dummy value, and returns the mount sources.
// Callers compare the result with the real sources to see which mounts depend on the variable. The result is nil if the
// project fails to load.
func (c *Compose) sourcesWithOtherValue(ctx context.Context, variable string) map[mountPoint]string {
	// Keep Docker's configuration directory even if HOME changes, because the compose plugin may be installed there.
	dockerConfig := cmp.Or(c.env.Getenv("DOCKER_CONFIG"), filepath.Join(c.env.Getenv("HOME"), ".docker"))
	// The dummy value must differ from the current one, and compose must accept it. A path usually works. If compose
	// needs a number there, fall back to the current value with a digit appended, such as 801 for 80.
	for _, value := range []string{"/nonexistent", c.env.Getenv(variable) + "1"} {
		cmd := exec.CommandContext(ctx, c.path, c.line.With(c.loadedBy...)...)
		cmd.Env = append(os.Environ(), "DOCKER_CONFIG="+dockerConfig, variable+"="+value)
		out, _ := cmd.Output() // If the command fails, Parse rejects its output.
		if p, err := compose.Parse(out); err == nil {
			return mountSources(p)
		}
	}
	return nil
}

// warnOfRootHome warns of the new mounts that are in root's home directory only because of sudo.
func (c *Compose) warnOfRootHome(ctx context.Context, sources map[mountPoint]string) {
	user, home := c.env.Getenv("SUDO_USER"), c.env.Getenv("HOME")
	maps.DeleteFunc(sources, func(_ mountPoint, source string) bool { return !isBelow(source, home) })
	homeOwner, _, _ := ownerOf(home) // On an error the UID is 0, so a missing directory counts as owned by root.
	underSudo := user != "" && user != "root"
	if !underSudo || homeOwner != 0 || len(sources) == 0 {
		return
	}
	var affected []string
	for point, probed := range c.sourcesWithOtherValue(ctx, "HOME") {
		if source := sources[point]; source != "" && source != probed {
			affected = append(affected, point.service+" mounts "+source)
		}
	}
	slices.Sort(affected)
	if len(affected) > 0 {
		c.env.Warn("under sudo, ~ and $HOME mean %s, so %s; a later command without sudo would mount the directories of %s instead, so write absolute paths in the file",
			home, strings.Join(affected, ", "), user)
	}
}
