package startwatch

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/base/publish"
)

// Nerdctl is the path of nerdctl, followed by its global flags. Docker has the same commands.
type Nerdctl []string

var errNoContainer = errors.New("no such container")

// output runs a command of nerdctl, where Ctrl-C does not reach it.
func (n Nerdctl) output(ctx context.Context, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, n[0], slices.Concat(n[1:], args)...)
	var stderr bytes.Buffer
	cmd.Stderr, cmd.SysProcAttr = &stderr, &syscall.SysProcAttr{Setpgid: true}
	out, err := cmd.Output()
	switch text := strings.TrimSpace(stderr.String()); {
	case err == nil:
		return out, nil
	case strings.Contains(strings.ToLower(text), errNoContainer.Error()): // nerdctl has one exit code for all errors
		return nil, errNoContainer
	default:
		return nil, fmt.Errorf("%s %s: %w: %s", filepath.Base(n[0]), args[0], err, text)
	}
}

// Running returns the IDs of the running strict containers that pass a filter of `nerdctl ps`.
func (n Nerdctl) Running(ctx context.Context, filter string) ([]string, error) {
	out, err := n.output(ctx, "ps", "--quiet", "--no-trunc", "--filter", filter, "--filter", "label="+labels.Strict+"=true")
	return strings.Fields(string(out)), err
}

// container is a part of the output of `nerdctl container inspect`.
type container struct {
	ID      string
	Created time.Time
	State   struct {
		Running, Paused       bool
		Pid                   int
		StartedAt, FinishedAt string
	}
	Config struct{ Labels map[string]string }
}

// hasProcess is also true for a task that is created and not yet started.
func (c container) hasProcess() bool {
	return c.State.Running || c.State.Paused || c.State.Pid != 0 && c.State.FinishedAt == ""
}

// startedBefore is false if nerdctl does not tell.
func (c container) startedBefore(t time.Time) bool {
	started, err := time.Parse(time.RFC3339Nano, c.State.StartedAt)
	return err == nil && started.Before(t)
}

// inspect describes those of the containers that exist.
func (n Nerdctl) inspect(ctx context.Context, ids ...string) ([]container, error) {
	var list []container
	out, err := n.output(ctx, append([]string{"container", "inspect"}, ids...)...)
	switch {
	case err == nil:
		err = json.Unmarshal(out, &list)
		return list, err
	case !errors.Is(err, errNoContainer):
		return nil, err
	case len(ids) == 1:
		return nil, nil
	}
	for _, id := range ids { // nerdctl prints nothing if one is missing
		one, err := n.inspect(ctx, id)
		if err != nil {
			return nil, err
		}
		list = append(list, one...)
	}
	return list, nil
}

// reportPorts writes the ports that labels have asked for into nerdctl's state of each container,
// from which `nerdctl port` and `nerdctl ps` read. The agent's sandbox keeps it from doing so.
func (n Nerdctl) reportPorts(ctx context.Context, up map[string][]api.Endpoint) error {
	ports := map[string][]api.PublishedPort{}
	for id, list := range up {
		for _, e := range list {
			if len(e.Ports) > 0 {
				ports[id] = append(ports[id], e.Ports...)
			}
		}
	}
	if len(ports) == 0 {
		return nil
	}
	list, err := n.inspect(ctx, slices.Collect(maps.Keys(ports))...)
	errs := []error{err}
	for _, c := range list {
		// With a network of its own, nerdctl would publish what it finds in the file.
		if l := c.Config.Labels; l["nerdctl/networks"] == `["none"]` && filepath.IsAbs(l["nerdctl/state-dir"]) {
			errs = append(errs, writePorts(filepath.Join(l["nerdctl/state-dir"], "network-config.json"), ports[c.ID]))
		}
	}
	return errors.Join(errs...)
}

// writePorts replaces the reported mappings in nerdctl's file, and keeps all else. nerdctl before
// 2.1 has no such file, nor has a container that was just removed.
func writePorts(path string, ports []api.PublishedPort) error {
	const key = "portMappings"
	file := map[string]json.RawMessage{}
	var old []publish.Mapping
	err := atomicfile.ReadJSON(path, &file)
	if err == nil && file[key] != nil {
		err = json.Unmarshal(file[key], &old)
	}
	if mappings := withReported(old, ports); err == nil && !slices.Equal(mappings, old) {
		if file[key], err = json.Marshal(mappings); err == nil {
			err = atomicfile.WriteJSON(path, file)
		}
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// withReported returns nerdctl's own mappings, followed by the ports that are not among them.
func withReported(old []publish.Mapping, ports []api.PublishedPort) []publish.Mapping {
	own := slices.DeleteFunc(slices.Clone(old), func(m publish.Mapping) bool { return m.Reported })
	all := slices.Clone(own)
	for _, p := range ports {
		host := "0.0.0.0"
		if p.HostAddress.IsValid() {
			host = p.HostAddress.String()
		}
		for i := range p.Count {
			m := publish.Mapping{HostPort: p.HostPort + i, ContainerPort: p.ContainerPort + i, Protocol: p.Protocol, HostIP: host}
			if !slices.Contains(own, m) {
				m.Reported = true
				all = append(all, m)
			}
		}
	}
	return all
}
