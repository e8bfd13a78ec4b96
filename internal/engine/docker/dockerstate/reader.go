package dockerstate

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

const configFile, hostConfigFile = "config.v2.json", "hostconfig.json"

// Reader reads Docker's files. The zero value is ready, and safe for concurrent use.
type Reader struct {
	Images ImageMemory

	mu sync.Mutex // guards peers
	// peers are the configs that the last search for peers has read, by path. The map is replaced,
	// never changed.
	peers map[string]cachedConfig
}

type cachedConfig struct {
	file fs.FileInfo
	*membership
}

// Read returns the container with this id and these mounts, or nil if they are not Docker's.
func (r *Reader) Read(id string, m Mounts, store ImageStore) *Container {
	root, owner := m.locate()
	if root == "" {
		return nil
	}
	c := &Container{
		ID:         id,
		Dir:        filepath.Join(root, id),
		ResolvConf: m.ResolvConf == filepath.Join(root, owner, "resolv.conf"),
		Hosts:      m.Hosts == filepath.Join(root, owner, "hosts"),
	}
	if owner != id {
		c.NetworkOf = owner
	}
	var conf config
	var host hostConfig
	if c.Err = readJSON(filepath.Join(c.Dir, configFile), &conf); c.Err != nil {
		return c
	}
	if c.Err = readJSON(filepath.Join(c.Dir, hostConfigFile), &host); c.Err != nil {
		return c
	}
	c.Name, c.Domainname = conf.name(), conf.Config.Domainname
	image := sync.OnceValues(func() (map[string]string, error) { return conf.imageLabels(filepath.Dir(root), store) })
	if c.Labels = conf.ownLabels(); c.Labels != nil {
		labels, err := r.Images.recall(c.Dir, image)
		c.ImageLabels, c.ImageKnown = labels, err == nil
	}
	if conf.createdByCompose(image) {
		c.Service, c.Project = conf.compose()
		c.Replica = conf.Config.Labels[composeNumber]
	}
	c.HealthCheck, c.ExposedPorts = conf.hasHealthCheck(), slices.Sorted(maps.Keys(conf.Config.ExposedPorts))
	c.Servers, c.Search, c.Options, c.ExtraHosts = host.DNS, host.DNSSearch, host.DNSOptions, host.ExtraHosts
	c.OwnServers = len(host.DNS) > 0
	c.Aliases, c.Ports = conf.aliases(), conf.NetworkSettings.Ports.ports()
	if c.Networked, c.Networks = conf.networks(); len(c.Networks) > 0 {
		c.PeerNames = r.namesIn(root, c.Networks)
	}
	return c
}

// namesIn returns the names of all containers in the networks. It skips a container that cannot be
// read: Docker is creating or removing it.
func (r *Reader) namesIn(root string, networks []string) (names []string) {
	r.mu.Lock()
	before := r.peers
	r.mu.Unlock()
	entries, _ := os.ReadDir(root) // returns what it could read
	now := make(map[string]cachedConfig, len(entries))
	for _, e := range entries {
		path := filepath.Join(root, e.Name(), configFile)
		peer, err := readConfig(path, before[path])
		if err != nil {
			continue
		}
		now[path] = peer
		for _, name := range peer.namesIn(networks) {
			names = append(names, strings.ToLower(name))
		}
	}
	r.mu.Lock()
	r.peers = now
	r.mu.Unlock()
	slices.Sort(names)
	return slices.Compact(names)
}

// readConfig returns cached if the file has not changed. Docker replaces it at each change.
func readConfig(path string, cached cachedConfig) (cachedConfig, error) {
	file, err := os.Stat(path)
	if err != nil {
		return cachedConfig{}, err
	}
	if old := cached.file; old != nil && os.SameFile(old, file) && old.ModTime().Equal(file.ModTime()) && old.Size() == file.Size() {
		return cached, nil
	}
	read := cachedConfig{file, new(membership)}
	return read, readJSON(path, read.membership)
}

func readJSON(path string, v any) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(data, v); err != nil {
		return fmt.Errorf("parse %s: %w", path, err)
	}
	return nil
}

// Removed reports whether the container with this Dir is gone for certain. At boot, Docker's
// data-root may not be mounted yet.
func Removed(dir string) bool {
	_, err := os.Stat(dir)
	_, parentErr := os.Stat(filepath.Dir(dir))
	return errors.Is(err, fs.ErrNotExist) && parentErr == nil
}
