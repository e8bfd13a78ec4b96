package main

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/internal/runtime/cniinstall"
	"stellar.io/stellar/internal/testx/need"
)

const opt, debian = "opt/cni/bin", "usr/lib/cni"

// cniMachine is a root directory with plugins of others in some folders.
func cniMachine(t *testing.T, plugins map[string][]string) cniinstall.Config {
	t.Helper()
	need.Checkout(t)
	built, err := builtPlugins()
	if err != nil {
		t.Fatal(err)
	}
	root, from := t.TempDir(), t.TempDir()
	for dir, names := range plugins {
		for _, name := range names {
			writeFile(t, filepath.Join(root, dir, name), []byte("of "+dir))
		}
	}
	for name, data := range built {
		writeFile(t, filepath.Join(from, name), data)
	}
	return cniinstall.Config{
		From: from, BinDirs: cniinstall.BinDirs(root, nil), ConfDir: filepath.Join(root, "etc/cni/net.d"), Name: "stellar", Root: root,
	}
}

func writeFile(t *testing.T, path string, data []byte) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, data, 0o755); err != nil {
		t.Fatal(err)
	}
}

// nerdctlFinds are the plugins in the folder that nerdctl takes.
func nerdctlFinds(t *testing.T, root string) map[string]string {
	t.Helper()
	for _, dir := range []string{opt, "usr/local/lib/cni", "usr/libexec/cni", debian} {
		entries, err := os.ReadDir(filepath.Join(root, dir))
		if err != nil {
			continue
		}
		found := map[string]string{}
		for _, e := range entries {
			// A link that leads nowhere is no plugin.
			if data, err := os.ReadFile(filepath.Join(root, dir, e.Name())); err == nil {
				found[e.Name()] = string(data[:min(len(data), 64)])
			}
		}
		return found
	}
	return nil
}

// tree lists what is below root, without the directory of networks, which containerd
// watches.
func tree(t *testing.T, root string) (paths []string) {
	t.Helper()
	err := filepath.WalkDir(root, func(path string, _ os.DirEntry, err error) error {
		if path != root && filepath.Dir(path) != root && !slices.Contains([]string{"cni", "net.d"}, filepath.Base(path)) {
			paths = append(paths, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return paths
}

// TestCNIFolders: wherever the plugins of others are, nerdctl finds them after install
// and after uninstall, and ours in between; nothing of install is left.
func TestCNIFolders(t *testing.T) {
	some := []string{"bridge", "firewall", "portmap", "tuning", "weave-net"}
	for name, plugins := range map[string]map[string][]string{
		"none":       {},
		"of Debian":  {debian: some},
		"of Fedora":  {"usr/libexec/cni": some},
		"by hand":    {"usr/local/lib/cni": some},
		"upstream's": {opt: some},
		"both":       {opt: some, debian: some},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := cniMachine(t, plugins)
			before, files := nerdctlFinds(t, c.Root), tree(t, c.Root)
			for range 2 { // twice is once
				if done, err := cniinstall.Install(c); err != nil {
					t.Fatalf("%v %+v", err, done)
				}
				after := nerdctlFinds(t, c.Root)
				for _, ours := range cniinstall.Plugins {
					if after[ours] == "" {
						t.Errorf("%s is not found", ours)
					}
					delete(after, ours)
				}
				if !maps.Equal(before, after) {
					t.Errorf("after install nerdctl finds %v, before %v", after, before)
				}
			}
			if _, err := cniinstall.Uninstall(c); err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(files, tree(t, c.Root)); diff != "" {
				t.Errorf("left by uninstall: %s", diff)
			}
		})
	}
}

// TestCNIFolderOfOthers: one that has plugins, but not those that nerdctl needs, is
// completed, and stays so: nerdctl may have made containers by them.
func TestCNIFolderOfOthers(t *testing.T) {
	c := cniMachine(t, map[string][]string{opt: {"flannel"}, debian: {"bridge"}})
	for _, do := range []func(cniinstall.Config) ([]cniinstall.File, error){cniinstall.Install, cniinstall.Uninstall} {
		if _, err := do(c); err != nil {
			t.Fatal(err)
		}
		if got := nerdctlFinds(t, c.Root); got["flannel"] == "" || got["bridge"] == "" {
			t.Errorf("nerdctl finds %v", got)
		}
	}
}

// TestCNIPluginsComeLater: who reads the warning and installs the distribution's plugins
// has them found.
func TestCNIPluginsComeLater(t *testing.T) {
	c := cniMachine(t, nil)
	if _, err := cniinstall.Install(c); err != nil {
		t.Fatal(err)
	}
	writeFile(t, filepath.Join(c.Root, debian, "bridge"), []byte("later"))
	if got := nerdctlFinds(t, c.Root); got["bridge"] != "later" {
		t.Errorf("nerdctl finds %v", got)
	}
}

// TestCNIMended: what an older version has installed hid the plugins of others. Status
// says so, and an upgrade mends it and changes nothing else.
func TestCNIMended(t *testing.T) {
	c := cniMachine(t, map[string][]string{debian: {"bridge", "portmap"}})
	if done, err := cniinstall.Upgrade(c); err != nil || len(done) > 0 {
		t.Fatalf("installed where nothing was: %+v, %v", done, err)
	}
	c.Name, c.Address = "mine", "unix:///run/other.sock"
	if _, err := cniinstall.Install(c); err != nil {
		t.Fatal(err)
	}
	conf, err := os.ReadFile(c.Path())
	if err != nil {
		t.Fatal(err)
	}
	for name := range nerdctlFinds(t, c.Root) {
		if !slices.Contains(cniinstall.Plugins, name) {
			if err := os.Remove(filepath.Join(c.Root, opt, name)); err != nil {
				t.Fatal(err)
			}
		}
	}
	hidden := func() bool {
		files, err := cniinstall.Status(c)
		if err != nil {
			t.Fatal(err)
		}
		return slices.ContainsFunc(files, func(f cniinstall.File) bool { return f.State == cniinstall.Hidden })
	}
	if !hidden() {
		t.Error("status does not say that the plugins are hidden")
	}
	upgrade := c
	upgrade.Name, upgrade.Address = "stellar", ""
	if _, err := cniinstall.Upgrade(upgrade); err != nil {
		t.Fatal(err)
	}
	if got := nerdctlFinds(t, c.Root); got["bridge"] == "" || got["portmap"] == "" || hidden() {
		t.Errorf("after the upgrade nerdctl finds %v", got)
	}
	if now, err := os.ReadFile(c.Path()); err != nil || string(now) != string(conf) {
		t.Errorf("the network has changed: %v %s", err, now)
	}
	if _, err := os.Stat(upgrade.Path()); err == nil {
		t.Error("a network was made that nobody had installed")
	}
}

// TestCNISecondNetwork: the plugins stay for it; with all of them everything goes.
func TestCNISecondNetwork(t *testing.T) {
	c := cniMachine(t, map[string][]string{debian: {"bridge"}})
	files := tree(t, c.Root)
	second := c
	second.Name = "second"
	for _, c := range []cniinstall.Config{c, second} {
		if _, err := cniinstall.Install(c); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := cniinstall.Uninstall(c); err != nil {
		t.Fatal(err)
	}
	if got := nerdctlFinds(t, c.Root); got["stellar-cni"] == "" {
		t.Errorf("the second network has lost its plugin: %v", got)
	}
	if _, err := cniinstall.UninstallAll(c); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(files, tree(t, c.Root)); diff != "" {
		t.Errorf("left: %s", diff)
	}
}
