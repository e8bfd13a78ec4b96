package cniinstall

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// folders are where plugins are looked for. nerdctl takes the first that exists and
// looks in no other; ctr knows the first alone. So whoever makes the first hides the
// plugins of all others from nerdctl, and with them its own networks. Install fills it
// with links to them.
var folders = []string{
	"/opt/cni/bin", "/usr/local/libexec/cni", "/usr/local/lib/cni",
	"/home/linuxbrew/.linuxbrew/opt/cni-plugins/bin", "/usr/libexec/cni", "/usr/lib/cni",
}

// reference are the reference plugins. They are linked before they are installed, too:
// a link that leads nowhere yet is a missing plugin to every runtime.
var reference = []string{
	"bandwidth", "bridge", "dhcp", "dummy", "firewall", "host-device", "host-local", "ipvlan", "loopback",
	"macvlan", "portmap", "ptp", "sbr", "static", "tap", "tuning", "vlan", "vrf",
}

// linkMark, between folder and name, tells our links from those that a person made.
const linkMark = "/./"

// first is the folder that may hide the others.
func (c Config) first() string { return filepath.Join(c.Root, folders[0]) }

// home is where the distribution's package has its plugins, or will have them.
func home(root string) string {
	for _, dir := range folders[1:] {
		if _, err := os.Stat(filepath.Join(root, dir, Needed)); err == nil {
			return filepath.Join(root, dir)
		}
	}
	for _, release := range []string{"/etc/redhat-release", "/etc/alpine-release"} {
		if _, err := os.Stat(filepath.Join(root, release)); err == nil {
			return filepath.Join(root, "/usr/libexec/cni")
		}
	}
	return filepath.Join(root, "/usr/lib/cni")
}

// hides reports whether the first folder keeps nerdctl from plugins that are installed:
// it is there without them.
func (c Config) hides() bool {
	if _, err := os.Stat(c.first()); err != nil {
		return false
	}
	if _, err := os.Stat(filepath.Join(c.first(), Needed)); !errors.Is(err, fs.ErrNotExist) {
		return false
	}
	_, err := os.Stat(filepath.Join(home(c.Root), Needed))
	return err == nil
}

// servesNerdctl reports whether the folder in which nerdctl looks by default is one of BinDirs, and has the plugin that
// nerdctl needs.
func (c Config) servesNerdctl() bool {
	for _, folder := range folders {
		dir := filepath.Join(c.Root, folder)
		if _, err := os.Stat(dir); err != nil {
			continue
		}
		_, err := os.Stat(filepath.Join(dir, Needed))
		return err == nil && slices.Contains(c.BinDirs, dir)
	}
	return false
}

// lend links the plugins of the distribution's folder into the first, unless that has
// its own. A new folder appears with its links, in one step: a container that starts
// meanwhile finds its plugins in the one or in the other. It returns how many it made.
func (c Config) lend() (made int, err error) {
	dir := c.first()
	if _, err := os.Lstat(filepath.Join(dir, Needed)); err == nil && !ourLink(filepath.Join(dir, Needed)) {
		return 0, nil
	}
	into := dir
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
			return 0, err
		}
		if into, err = os.MkdirTemp(filepath.Dir(dir), ".bin-"); err != nil {
			return 0, err
		}
		defer os.RemoveAll(into)
		if err := os.Chmod(into, 0o755); err != nil {
			return 0, err
		}
	}
	from := home(c.Root)
	names := slices.Clone(reference)
	entries, err := os.ReadDir(from)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return 0, err
	}
	for _, e := range entries {
		if !slices.Contains(names, e.Name()) && !slices.Contains(Plugins, e.Name()) && !strings.HasPrefix(e.Name(), ".") {
			names = append(names, e.Name())
		}
	}
	for _, name := range names {
		path, target := filepath.Join(into, name), from+linkMark+name
		if was, err := os.Readlink(path); err == nil && was != target && ourLink(path) {
			if err := os.Remove(path); err != nil {
				return made, err
			}
		}
		switch err := os.Symlink(target, path); {
		case err == nil:
			made++
		case !errors.Is(err, fs.ErrExist):
			return made, err
		}
	}
	if into == dir {
		return made, nil
	}
	return made, os.Rename(into, dir)
}

// ourLink reports whether lend made what is at path.
func ourLink(path string) bool {
	target, err := os.Readlink(path)
	return err == nil && strings.HasSuffix(target, linkMark+filepath.Base(path))
}

// clear removes the folders in which nothing is left but links of ours: as long as one
// exists, nerdctl looks in none after it.
func (c Config) clear() error {
	for _, dir := range c.BinDirs {
		if !slices.ContainsFunc(folders, func(f string) bool { return filepath.Join(c.Root, f) == dir }) {
			continue // one that somebody has chosen
		}
		if err := clear(dir); err != nil {
			return err
		}
	}
	_ = os.Remove(filepath.Dir(c.first())) // unless something is in it
	return nil
}

// clear removes one folder, in one step, as it came. Where somebody has put more into
// it, all stays.
func clear(dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, e := range entries {
		if !ourLink(filepath.Join(dir, e.Name())) {
			return nil
		}
	}
	away := fmt.Sprintf("%s/.%s-%d", filepath.Dir(dir), filepath.Base(dir), os.Getpid())
	if err := os.Rename(dir, away); err != nil {
		return err
	}
	return os.RemoveAll(away)
}
