package dockerstate

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/maphash"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

const configFile, hostConfigFile = "config.v2.json", "hostconfig.json"

// Reader reads Docker's files. The zero value is ready, and safe for concurrent use.
type Reader struct {
	Images ImageMemory

	last atomic.Pointer[scan] // nil before the first Read
}

// scan is an immutable snapshot of the names, networks and ports of all containers of one dockerd.
type scan struct {
	root     string
	configs  map[string]cachedConfig // keyed by container ID
	revision uint64
	complete bool // false if the directory could not be listed
}

var digestSeed = maphash.MakeSeed()

type cachedConfig struct {
	file fs.FileInfo
	*config
	digest uint64 // a hash of the file's path and of the container's name, networks and ports
}

// Read reads a container from Docker's state files, which it locates through the mounts m. It returns nil if the mounts
// do not come from Docker.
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
	// Scan first, so that c.Revision is never newer than the data read below. After a concurrent change, the caller
	// then sees an outdated revision and calls Read again.
	all := r.scan(root)
	var conf config
	var host hostConfig
	if c.Err = readJSON(filepath.Join(c.Dir, configFile), &conf); c.Err != nil {
		return c
	}
	if c.Err = readJSON(filepath.Join(c.Dir, hostConfigFile), &host); c.Err != nil {
		return c
	}
	c.Name, c.Domainname = conf.name(), conf.Config.Domainname
	c.Revision = all.revision
	image := sync.OnceValues(func() (map[string]string, error) {
		labels, err := conf.imageLabels(filepath.Dir(root), store)
		if err != nil && !errors.Is(err, ErrNoImage) {
			c.Revision = 0
		}
		return labels, err
	})
	c.Labels = conf.ownLabels()
	if c.Labels != nil {
		labels, err := r.Images.recall(c.Dir, image)
		c.ImageLabels, c.ImageKnown = labels, err == nil
		if !c.ImageKnown {
			c.Revision = 0
		}
	}
	if conf.createdByCompose(image) {
		c.Service, c.Project = conf.compose()
		c.Replica = conf.Config.Labels[composeNumber]
	}
	c.HealthCheck, c.ExposedPorts = conf.hasHealthCheck(), conf.exposedPorts()
	c.Servers, c.Search, c.Options, c.ExtraHosts = host.DNS, host.DNSSearch, host.DNSOptions, host.ExtraHosts
	c.Aliases, c.Ports = conf.aliases(), conf.NetworkSettings.Ports.ports()
	c.Addresses, c.Endpoints = conf.addresses(), conf.endpoints()
	c.Networked, c.Networks = conf.networks()
	_, c.OnDefaultBridge = conf.NetworkSettings.Networks["bridge"]
	if len(c.Networks) > 0 {
		c.PeerNames = all.namesIn(c.Networks)
	}
	return c
}

// Revision returns a hash of all containers' current names, networks and ports. Compare the hash with
// Container.Revision to see whether a Container is out of date.
//
// The hash covers the same Docker data root as the last Read. Before the first Read, the hash is 0. Only changed files
// are parsed again.
func (r *Reader) Revision() uint64 {
	if last := r.last.Load(); last != nil {
		return r.scan(last.root).revision
	}
	return 0
}

// scan takes a snapshot of all containers under root. It skips an unreadable container, which Docker is probably
// creating or removing.
func (r *Reader) scan(root string) *scan {
	var before map[string]cachedConfig
	if last := r.last.Load(); last != nil && last.root == root {
		before = last.configs
	}
	entries, err := os.ReadDir(root) // After an error, ReadDir still returns the entries that it could read.
	now := &scan{root: root, configs: make(map[string]cachedConfig, len(entries)), complete: err == nil}
	for _, e := range entries {
		if config, err := readConfig(filepath.Join(root, e.Name(), configFile), before[e.Name()]); err == nil {
			now.configs[e.Name()] = config
			now.revision += config.digest
		}
	}
	r.last.Store(now)
	return now
}

// namesIn returns the names of all containers in the networks.
func (s *scan) namesIn(networks []string) (names []string) {
	for _, peer := range s.configs {
		for _, name := range peer.namesIn(networks) {
			names = append(names, strings.ToLower(name))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// readConfig parses the config.v2.json at path. It returns the cached value instead if the file's inode, modification
// time and size are unchanged. That test is enough, because Docker replaces the file at every change.
func readConfig(path string, cached cachedConfig) (cachedConfig, error) {
	file, err := os.Stat(path)
	if err != nil {
		return cachedConfig{}, err
	}
	old := cached.file
	sameFile := old != nil && os.SameFile(old, file)
	if sameFile && old.ModTime().Equal(file.ModTime()) && old.Size() == file.Size() {
		return cached, nil
	}
	c := new(config)
	if err := readJSON(path, c); err != nil {
		return cachedConfig{}, err
	}
	// The digest is deterministic, because fmt prints maps in key order.
	return cachedConfig{file, c, maphash.String(digestSeed, fmt.Sprintf("%q %q", path, c.membership))}, nil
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

// Removed reports whether Docker has deleted the container directory dir. It returns false if the parent directory is
// missing too, because Docker's data root may not be mounted yet at boot.
func Removed(dir string) bool {
	_, err := os.Stat(dir)
	_, parentErr := os.Stat(filepath.Dir(dir))
	return errors.Is(err, fs.ErrNotExist) && parentErr == nil
}
