package startwatch

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/enginestate/nerdctlstate"
)

// reportPorts writes the ports that Stellar has published into nerdctl's state files, so that `nerdctl port` and `nerdctl
// ps` show them. The CLI does this, because the sandboxed agent cannot write those files.
func reportPorts(ctx context.Context, n engine.Client, up map[string][]api.Endpoint) error {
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
	list, err := n.Inspect(ctx, slices.Collect(maps.Keys(ports))...)
	errs := []error{err}
	for _, c := range list {
		// Update only containers with --net none. For other containers, nerdctl would publish the ports a second time.
		if l := c.Config.Labels; l[nerdctlstate.Networks] == nerdctlstate.NoNetwork && filepath.IsAbs(l[nerdctlstate.StateDir]) {
			errs = append(errs, writePorts(filepath.Join(l[nerdctlstate.StateDir], nerdctlstate.NetworkFile), ports[c.ID]))
		}
	}
	return errors.Join(errs...)
}

// writePorts updates Stellar's port mappings in nerdctl's state file, and preserves everything else. A missing file is not
// an error, because the container may be gone or nerdctl may be older than 2.1.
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

// withReported appends Stellar's published ports to nerdctl's own port mappings, skipping duplicates. It drops any
// mappings that an earlier call added.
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
