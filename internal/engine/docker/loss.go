package docker

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/engine/compose"
)

// The agent checks Docker's state for obstacles to a conversion. This file checks what else a conversion could break.
// These checks run in the CLI, because they need the compose project and its files.

// stakes holds the containers, settings and processes that a conversion of the project's networks could break.
type stakes struct {
	project   *compose.Project
	restarted []container // the running containers that the conversion would restart
	settings  []setting   // the service and container settings that contain IP addresses
	attached  []string    // the project directories in which a `docker compose up` runs in the foreground
}

// readStakes collects what is at stake in a network conversion: the containers, settings and processes that it could
// break. plan is the result of the conversion's dry run.
func (c *Compose) readStakes(ctx context.Context, plan api.DockerConversionResult) (s stakes, err error) {
	var names []string
	for _, n := range plan.Networks {
		for _, restarted := range n.Restarts {
			names = append(names, restarted.Name)
		}
	}
	slices.Sort(names)
	if s.restarted, err = inspectContainers(ctx, c.path, slices.Compact(names)); err != nil {
		return s, fmt.Errorf("inspect the containers that new addresses would restart: %w", err)
	}
	if slices.ContainsFunc(plan.Networks, c.convertsPlainNetwork) {
		_ = c.readWhole(ctx) // An error in an unused profile must not fail the command.
		s.attached = attachedDirectories()
	}
	s.project = cmp.Or(c.whole, c.project)
	s.settings = settingsOfProject(s.project)
	for _, other := range s.restarted {
		_, isDescribed := s.project.Services[other.service()]
		if !isDescribed || other.Config.Labels[compose.ProjectLabel] != s.project.Name {
			s.settings = append(s.settings, settingsOfContainer(other)...)
		}
	}
	return s, nil
}

// convertsPlainNetwork reports whether the dry-run result n would replace an existing ordinary Docker network with a
// Stellar-managed network. A conversion counts even if a container currently blocks it.
func (c *Compose) convertsPlainNetwork(n api.DockerNetworkOutcome) bool {
	existing := c.inDocker[n.Name]
	wantsConversion := n.Managed || n.Blocked != ""
	return wantsConversion && existing.id != "" && existing.managedFor == ""
}

// hookKeys lists compose's lifecycle hooks. Only compose runs them, so they are skipped when the agent restarts a container
// through Docker.
var hookKeys = []string{"post_start", "pre_stop"}

// reasonNotToConvert explains what would break if the ordinary Docker network n were replaced by a Stellar-managed one.
// The text is worded to follow "because". It is "" if no risk is found.
func (s stakes) reasonNotToConvert(n api.DockerNetworkOutcome) string {
	for _, restarted := range n.Restarts {
		if restarted.Project != s.project.Name {
			return "new addresses would restart the container " + restarted.Name + ", which does not belong to this project"
		}
	}
	for _, k := range s.restarted {
		if !restartsContainer(n, k.name()) {
			continue
		}
		for _, hook := range hookKeys {
			if s.project.Services[k.service()].Keys[hook] != nil {
				return "new addresses would skip the " + hook + " hook of the service " + k.service()
			}
		}
		if dir, err := filepath.EvalSymlinks(k.Config.Labels[workingDirLabel]); err == nil && slices.Contains(s.attached, dir) {
			return "new addresses would end the `docker compose up` that runs the project in the foreground"
		}
	}
	for _, setting := range s.settings {
		if setting.misses(n) || setting.hasRangeWithin(n.FormerSubnet) {
			return fmt.Sprintf("%s refers to addresses in the network's subnet %s", setting.name, n.FormerSubnet)
		}
	}
	return ""
}

// restartsContainer reports whether a conversion of the network n would restart the container with the given name.
func restartsContainer(n api.DockerNetworkOutcome, name string) bool {
	return slices.ContainsFunc(n.Restarts, func(restarted api.DockerContainer) bool { return restarted.Name == name })
}

// attachedDirectories returns the project directory of each `docker compose up` that runs without --detach, as in a
// systemd unit. Such a process exits when its containers stop. Only root sees the processes of other users.
func attachedDirectories() (dirs []string) {
	processes, _ := filepath.Glob("/proc/[0-9]*") // The pattern is valid.
	for _, process := range processes {
		text, _ := os.ReadFile(process + "/cmdline") // The process may have ended.
		dir := attachedDirectory(strings.Split(strings.TrimSuffix(string(text), "\x00"), "\x00"))
		if dir == "" {
			continue
		}
		if resolved, err := resolveProjectDirectory(process+"/cwd", dir); err == nil {
			dirs = append(dirs, resolved)
		}
	}
	return dirs
}

// resolveProjectDirectory returns the real path of a project directory, which may be relative to cwd. If dir is ".", it
// searches upwards for a compose file, as compose does.
func resolveProjectDirectory(cwd, dir string) (string, error) {
	path := dir
	if !filepath.IsAbs(dir) {
		path = cwd + "/" + dir // filepath.Join would apply ".." before the symbolic link is followed.
	}
	path, err := filepath.EvalSymlinks(path)
	if err != nil || dir != "." {
		return path, err
	}
	if files := compose.DefaultFiles(path, "", ""); len(files) > 0 {
		return filepath.Dir(files[0]), nil
	}
	return path, nil
}

// attachedDirectory extracts the project directory from the arguments of a foreground `docker compose up`. It returns
// "." if the arguments specify neither a directory nor a file. It returns "" if argv is any other command.
func attachedDirectory(argv []string) string {
	if filepath.Base(argv[0]) != "docker-compose" {
		return ""
	}
	args := argv[1:]
	if len(args) > 0 && args[0] == "compose" { // Docker passes this word to its plugin.
		args = args[1:]
	}
	line, err := parseCommand(args)
	if err != nil || line.Verb != "up" || line.Detaches() {
		return ""
	}
	dir := "."
	if len(line.Files) > 0 {
		dir = filepath.Dir(line.Files[0]) + "/"
	}
	return cmp.Or(line.Value("project-directory"), dir)
}
