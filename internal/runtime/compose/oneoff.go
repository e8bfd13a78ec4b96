package compose

import (
	"fmt"
	"path/filepath"
	"strings"
)

// OneOff is what `compose run` changes in a plan.
type OneOff struct {
	Service      string
	Name         string   // of its container; with Docker it may be empty
	ServicePorts bool     // publish the file's ports
	UseAliases   bool     // it has the service's names
	Publish      []string // more ports, in the short syntax, for Stellar's label

	// The rest is for nerdctl.
	Terminal                                  bool
	User, Workdir                             string
	Command, Entrypoint, Environment, Volumes []string
	Labels                                    map[string]string
}

// OneOff returns what `run` asks for, nil for other verbs.
func (c *Command) OneOff() *OneOff {
	if c.Verb != "run" || len(c.Args) == 0 {
		return nil
	}
	run := &OneOff{
		Service: c.Args[0], Command: c.Args[1:], Name: c.Value("name"), ServicePorts: c.Switch("service-ports"), UseAliases: c.Switch("use-aliases"),
		Publish: c.Values("publish"), User: c.Value("user"), Workdir: c.Value("workdir"), Entrypoint: c.Values("entrypoint"), Environment: c.Values("env"),
		Labels: map[string]string{},
	}
	for _, label := range c.Values("label") {
		name, text, _ := strings.Cut(label, "=")
		run.Labels[name] = text
	}
	for _, volume := range c.Values("volume") {
		if source, rest, ok := strings.Cut(volume, ":"); ok && strings.HasPrefix(source, ".") { // not relative to the project
			if abs, err := filepath.Abs(source); err == nil {
				volume = abs + ":" + rest
			}
		}
		run.Volumes = append(run.Volumes, volume)
	}
	return run
}

// lines returns what differs from the service, except for volumes and labels.
func (r *OneOff) lines() []string {
	lines := []string{"container_name: " + value(r.Name), fmt.Sprint("tty: ", r.Terminal), fmt.Sprint("stdin_open: ", r.Terminal)}
	add := func(given bool, line string) {
		if given {
			lines = append(lines, line)
		}
	}
	add(r.User != "", "user: "+value(r.User))
	add(r.Workdir != "", "working_dir: "+value(r.Workdir))
	add(len(r.Environment) > 0, "environment: "+list(r.Environment))
	add(len(r.Command) > 0 || len(r.Entrypoint) > 0, "command: !override "+list(r.Command))
	if len(r.Entrypoint) == 1 && r.Entrypoint[0] != "" {
		return append(lines, "entrypoint: !override "+value(r.Entrypoint[0])) // compose splits it into words
	}
	add(len(r.Entrypoint) > 0, "entrypoint: !override "+list(r.Entrypoint))
	return lines
}
