package labels

import (
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/publish"
)

// nerdctl stores the ports of `-p` in a label before its version 2.1, and since then in a file
// beside the container's state.
const (
	nerdctlPorts    = "nerdctl/ports"
	nerdctlStateDir = "nerdctl/state-dir"
	nerdctlNetFile  = "network-config.json"
	maxNetFile      = 1 << 20
)

// addPorts adds the ports of `-p` of a container whose only network is ours: under --net none
// nerdctl does not publish them.
func (w *Wish) addPorts(c *events.Container, t Trust) *RejectError {
	if OfUser(c, t, nerdctlNetworks) != `["none"]` {
		return nil
	}
	var mappings []publish.Mapping
	var err error
	if text := OfUser(c, t, nerdctlPorts); text != "" {
		err = json.Unmarshal([]byte(text), &mappings)
	} else if dir := OfUser(c, t, nerdctlStateDir); filepath.IsAbs(dir) {
		mappings, err = mappingsIn(filepath.Join(dir, nerdctlNetFile))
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
	return file.PortMappings, err
}
