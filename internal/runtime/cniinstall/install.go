// Package cniinstall puts the CNI plugins and a network's configuration where
// container runtimes look for them, takes them away again and tells how things
// stand. Everything is idempotent. Nothing is replaced or removed but what it put
// there itself: a plugin is known by the main package in its build information, a
// configuration by a checksum that it carries.
package cniinstall

import (
	"bytes"
	"debug/buildinfo"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/base/ident"
	"stellar.io/stellar/internal/base/input"
)

// Plugins are the programs that are installed; Needed is what nerdctl wants to
// find beside them before it uses any network of CNI's.
var (
	Plugins = []string{"stellar-cni", "stellar-cni-ipam"}
	Needed  = "bridge"
)

const mainPackage = "stellar.io/stellar/cmd/"

const maxName = 64 // of a CNI network

var (
	// ErrForeign is returned when a file that is not ours has the place.
	ErrForeign = errors.New("not a Stellar file")
	// ErrNoPlugins is returned when the plugins to be installed are not found.
	ErrNoPlugins = errors.New("plugin binaries not found")
	// ErrName is returned for a name that no CNI network can have.
	ErrName = errors.New("a CNI network name must start with a letter or digit, and contain only letters, digits, '_', '.' and '-'")
)

// State of a file.
type State string

const (
	OK       State = "ok"
	Written  State = "written"  // by this call
	Removed  State = "removed"  // by this call
	Missing  State = "missing"  // it is not there
	Outdated State = "outdated" // ours, of another version
	Edited   State = "edited"   // ours once, changed by somebody
	Foreign  State = "foreign"  // somebody else's
	Used     State = "used"     // ours, and another network needs it
	Hidden   State = "hidden"   // it is in another folder, where nerdctl does not look any more
)

// File is one that matters here.
type File struct {
	Path   string `json:"file"`
	State  State  `json:"state"`
	Reason string `json:"reason"`
}

// Config says what goes where.
type Config struct {
	From    string   // directory that the plugins are copied from
	BinDirs []string // directories that they are copied to
	ConfDir string
	Name    string // of the network, as CNI's clients call it
	Network string // of Stellar; empty: the first, or what a container's label says
	Address string // of the agent; empty: the plugins' own default
	Root    string // of the machine; empty: /
}

// Path is where the network's configuration goes. 90: whoever takes the first
// network of the directory (ctr, CRI) takes another one, if there is one.
func (c Config) Path() string { return filepath.Join(c.ConfDir, "90-"+c.Name+".conflist") }

// BinDirs are the directories under root in which runtimes look for plugins:
// /opt/cni/bin, which ctr and nerdctl know, those of other distributions that are
// there, and those of containerd's configuration.
func BinDirs(root string, containerd []string) []string {
	out := []string{filepath.Join(root, folders[0])}
	for _, dir := range folders[1:] {
		if st, err := os.Stat(filepath.Join(root, dir)); err == nil && st.IsDir() {
			out = append(out, filepath.Join(root, dir))
		}
	}
	for _, dir := range containerd {
		if dir = filepath.Join(root, dir); !slices.Contains(out, dir) {
			out = append(out, dir)
		}
	}
	return out
}

// From finds the directory of the plugins: the first that has them all.
func From(dirs ...string) (string, error) {
	var errs []error
	for _, dir := range dirs {
		var missing error
		for _, name := range Plugins {
			if _, err := os.Stat(filepath.Join(dir, name)); err != nil {
				missing = errors.Join(missing, err)
			}
		}
		if missing == nil {
			return dir, nil
		}
		errs = append(errs, missing)
	}
	return "", fmt.Errorf("%w: %w", ErrNoPlugins, errors.Join(errs...))
}

// Install copies the plugins and then, so that no runtime finds a network whose
// plugin is missing, writes the configuration. Before anything is written it looks
// whether it may: ErrForeign leaves all as it was. The first of all folders is made
// with links to the plugins of the others (folders).
func Install(c Config) ([]File, error) {
	if !ident.Name(c.Name, maxName) {
		return nil, fmt.Errorf("%q: %w", c.Name, ErrName)
	}
	text, err := conflist(c)
	if err != nil {
		return nil, err
	}
	before, err := Status(c)
	if err != nil {
		return nil, err
	}
	for _, f := range before {
		if f.State == Foreign || f.State == Edited {
			return before, fmt.Errorf("%s: %w: %s", f.Path, ErrForeign, f.Reason)
		}
	}
	done, err := c.putPlugins(before)
	if err != nil {
		return done, err
	}
	f := before[len(before)-1]
	if f.State != OK {
		if err := os.MkdirAll(c.ConfDir, 0o755); err != nil {
			return done, err
		}
		if err := atomicfile.Write(f.Path, text, 0o644); err != nil {
			return done, err
		}
		f.State, f.Reason = Written, ""
	}
	return append(done, f), nil
}

// putPlugins brings the plugins that Status has listed up to date.
func (c Config) putPlugins(listed []File) (done []File, err error) {
	if slices.Contains(c.BinDirs, c.first()) {
		made, err := c.lend()
		if err != nil {
			return nil, err
		}
		if made > 0 {
			done = append(done, File{filepath.Join(c.first(), Needed), Written, fmt.Sprintf("this and %d other plugins link to %s, because nerdctl searches only the first directory", made-1, home(c.Root))})
		}
	}
	for _, f := range listed {
		name := filepath.Base(f.Path)
		if !slices.Contains(Plugins, name) {
			continue
		}
		if f.State != OK {
			if err := copyPlugin(filepath.Join(c.From, name), f.Path); err != nil {
				return done, err
			}
			f.State, f.Reason = Written, ""
		}
		done = append(done, f)
	}
	return done, nil
}

// Upgrade brings up to date what is installed, and installs nothing where nothing is:
// the plugins, in the directories that have them, and every network that nobody has
// edited, each with its own name and address.
func Upgrade(c Config) ([]File, error) {
	c.BinDirs = slices.DeleteFunc(slices.Clone(c.BinDirs), func(dir string) bool {
		return !slices.ContainsFunc(Plugins, func(name string) bool {
			f, err := pluginState(filepath.Join(dir, name), "")
			return err == nil && f.State == OK
		})
	})
	if len(c.BinDirs) == 0 {
		return nil, nil
	}
	nets, err := networks(c.ConfDir)
	if err != nil {
		return nil, err
	}
	listed, err := Status(c)
	if err != nil {
		return nil, err
	}
	listed = slices.DeleteFunc(listed, func(f File) bool { return f.State == Foreign || f.State == Edited })
	done, err := c.putPlugins(listed)
	for _, n := range nets {
		c.Name, c.Address, c.Network = n.name, n.address, n.network
		if !n.intact || n.path != c.Path() || err != nil {
			continue
		}
		var files []File
		if files, err = Install(c); len(files) > 0 {
			done = append(done, files[len(files)-1])
		}
	}
	return done, err
}

// Uninstall removes the configuration and then the plugins, those that are ours, and
// the folders that hold nothing else. What is somebody else's is listed and stays, as do
// the plugins while another network needs them.
func Uninstall(c Config) ([]File, error) {
	if !ident.Name(c.Name, maxName) {
		return nil, fmt.Errorf("%q: %w", c.Name, ErrName)
	}
	files, err := Status(c)
	if err != nil {
		return nil, err
	}
	nets, err := networks(c.ConfDir)
	if err != nil {
		return nil, err
	}
	nets = slices.DeleteFunc(nets, func(n network) bool { return n.path == c.Path() })
	if len(nets) > 0 {
		for i, f := range files {
			if f.Path != c.Path() && f.State != Missing {
				files[i].State, files[i].Reason = Used, "used by network "+nets[0].name
			}
		}
	}
	return c.remove(files)
}

// UninstallAll removes every network that nobody has edited, and the plugins, whoever
// uses them: there will be no agent for them to call.
func UninstallAll(c Config) ([]File, error) {
	nets, err := networks(c.ConfDir)
	if err != nil {
		return nil, err
	}
	files, err := Status(c)
	if err != nil {
		return nil, err
	}
	files = files[:len(files)-1]
	for _, n := range nets {
		f := File{n.path, Edited, "edited by hand, or not written by Stellar"}
		if n.intact {
			f = File{n.path, OK, ""}
		}
		files = append(files, f)
	}
	return c.remove(files)
}

// remove takes away what is ours of the files, the last first.
func (c Config) remove(files []File) (done []File, err error) {
	slices.Reverse(files)
	for _, f := range files {
		if filepath.Base(f.Path) == Needed || f.State == Missing {
			continue
		}
		if f.State == OK || f.State == Outdated {
			if err := os.Remove(f.Path); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return done, err
			}
			f.State, f.Reason = Removed, ""
		}
		done = append(done, f)
	}
	return done, c.clear()
}

// Status lists the plugins in each directory and, last, the configuration. Where
// a plugin of ours is, the one that nerdctl needs beside it is listed, too, if it
// is missing or hidden, unless nerdctl finds it in another of the directories.
func Status(c Config) ([]File, error) {
	var out []File
	for _, dir := range c.BinDirs {
		present := false
		for _, name := range Plugins {
			f, err := pluginState(filepath.Join(dir, name), filepath.Join(c.From, name))
			if err != nil {
				return nil, err
			}
			present = present || f.State != Missing
			out = append(out, f)
		}
		needed := filepath.Join(dir, Needed)
		if _, err := os.Stat(needed); !present || !errors.Is(err, fs.ErrNotExist) {
			continue
		}
		switch {
		case dir == c.first() && c.hides():
			out = append(out, File{needed, Hidden, "nerdctl does not find the plugins in " + home(c.Root) + ", so containers on its own networks fail to start"})
		case !c.servesNerdctl():
			out = append(out, File{needed, Missing, "nerdctl cannot use any CNI network unless it finds this plugin"})
		}
	}
	f, err := confState(c)
	return append(out, f), err
}

// pluginState looks at a plugin; from is what it should be a copy of, if that is
// there.
func pluginState(path, from string) (File, error) {
	f := File{Path: path, State: OK}
	st, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		f.State = Missing
		return f, nil
	case err != nil:
		return f, err
	case !st.Mode().IsRegular():
		f.State, f.Reason = Foreign, "not a regular file"
		return f, nil
	}
	have, err := input.Bytes(path, maxPlugin)
	if err != nil {
		return f, err
	}
	info, err := buildinfo.Read(bytes.NewReader(have))
	if err != nil || info.Path != mainPackage+filepath.Base(path) {
		f.State, f.Reason = Foreign, "another program has this name"
		return f, nil
	}
	want, err := input.Bytes(from, maxPlugin)
	if errors.Is(err, fs.ErrNotExist) {
		return f, nil // nothing to compare it with
	}
	if err != nil {
		return f, err
	}
	if !bytes.Equal(have, want) {
		f.State, f.Reason = Outdated, "differs from "+from+": "+hint.AsRoot("stellar cni install").Quoted()+" replaces it"
	}
	return f, nil
}

// maxPlugin is the size in bytes of the largest plugin. Real plugins are many times smaller.
const maxPlugin = 256 << 20

// copyPlugin installs a plugin in one step: a runtime that executes it meanwhile
// runs the old one or the new one.
func copyPlugin(from, to string) error {
	data, err := input.Bytes(from, maxPlugin)
	if err != nil {
		return err
	}
	info, err := buildinfo.Read(bytes.NewReader(data))
	if err != nil || info.Path != mainPackage+filepath.Base(from) {
		return fmt.Errorf("%s: %w", from, ErrForeign)
	}
	if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
		return err
	}
	return atomicfile.Write(to, data, 0o755)
}
