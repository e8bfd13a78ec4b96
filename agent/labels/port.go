package labels

import (
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/enginestate/nerdctlstate"
)

// maxNetFile bounds what is read of nerdctl's file with the ports of `-p`.
const maxNetFile = 1 << 20

// addPorts adds the ports that nerdctl knows of.
func (w *Wish) addPorts(c *events.Container, t Trust) *RejectError {
	if refused := w.addMappings(c, t); refused != nil || !w.PublishAll {
		return refused
	}
	return w.addExposed(c, t)
}

// addExposed adds a dynamic mapping for each exposed TCP or UDP port that has no mapping yet.
func (w *Wish) addExposed(c *events.Container, t Trust) *RejectError {
	exposed, refused := exposedPorts(c, t)
	if refused != nil {
		return refused
	}
	for _, text := range exposed {
		if strings.HasSuffix(text, "/sctp") {
			continue
		}
		ports, err := publish.Parse(text)
		// The image chooses this text, and must not choose a host port.
		if err != nil || strings.Contains(text, ":") {
			return Reject("publish", "exposed port %q cannot be published", Printable(text))
		}
		ports = slices.DeleteFunc(ports, func(p publish.Port) bool {
			return slices.ContainsFunc(w.Publish, func(q publish.Port) bool { return q.Protocol == p.Protocol && q.Container == p.Container })
		})
		if refused := w.publish(ports); refused != nil {
			return refused
		}
	}
	return nil
}

// exposedPorts returns the ports of the image's EXPOSE and of --expose, sorted.
func exposedPorts(c *events.Container, t Trust) ([]string, *RejectError) {
	if c.Docker != nil {
		return c.Docker.ExposedPorts, nil
	}
	if OfUser(c, t, nerdctlstate.Networks) == "" {
		return nil, Reject("label", "%s needs nerdctl or Docker: list the ports in %s, such as 80,443", PublishAll, Publish)
	}
	var exposed map[string]struct{}
	if err := json.Unmarshal([]byte(cmp.Or(OfUser(c, t, nerdctlstate.ExposedPorts), "{}")), &exposed); err != nil {
		return nil, Reject("publish", "the container's exposed ports cannot be read")
	}
	return slices.Sorted(maps.Keys(exposed)), nil
}

// addMappings adds the ports of `-p` of a container whose only network is ours: under --net none
// nerdctl does not publish them.
func (w *Wish) addMappings(c *events.Container, t Trust) *RejectError {
	if OfUser(c, t, nerdctlstate.Networks) != nerdctlstate.NoNetwork {
		return nil
	}
	var mappings []publish.Mapping
	var err error
	if text := OfUser(c, t, nerdctlstate.Ports); text != "" {
		err = json.Unmarshal([]byte(text), &mappings)
	} else if dir := OfUser(c, t, nerdctlstate.StateDir); filepath.IsAbs(dir) {
		mappings, err = mappingsIn(filepath.Join(dir, nerdctlstate.NetworkFile))
		if !w.Strict && len(w.Publish) == 0 && hiddenByUnit(dir) { // `stellar run` and `stellar compose` use the label
			w.Warning = "any ports of nerdctl's -p are not published, because the agent cannot read nerdctl's data_root; use `stellar run`"
		}
	}
	if err != nil {
		return Reject("publish", "the ports of nerdctl's -p cannot be read")
	}
	ports, err := publish.FromMappings(mappings)
	if err != nil {
		return Reject("publish", "-p %v", err)
	}
	return w.publish(ports)
}

// publish adds ports to those that are asked for already.
func (w *Wish) publish(ports []publish.Port) *RejectError {
	if len(ports) == 0 {
		return nil
	}
	all, err := publish.Merge(w.Publish, ports)
	if err != nil {
		return Reject("publish", "%v", err)
	}
	w.Publish = all
	return nil
}

// hiddenByUnit reports whether ProtectHome hides a directory.
func hiddenByUnit(dir string) bool {
	if !strings.HasPrefix(dir, "/home/") && !strings.HasPrefix(dir, "/root/") {
		return false
	}
	_, err := os.Stat(dir)
	return err != nil
}

var errNotRegular = errors.New("not a regular file")

// mappingsIn returns the ports in nerdctl's file, none if there is no such file.
func mappingsIn(path string) ([]publish.Mapping, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK, 0) // opening a pipe would block
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if st, err := f.Stat(); err != nil || !st.Mode().IsRegular() {
		return nil, errors.Join(err, errNotRegular)
	}
	var file struct{ PortMappings []publish.Mapping }
	err = json.NewDecoder(io.LimitReader(f, maxNetFile)).Decode(&file)
	return slices.DeleteFunc(file.PortMappings, func(m publish.Mapping) bool { return m.Reported }), err
}
