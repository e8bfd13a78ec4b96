package config

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestCNIBinDirs(t *testing.T) {
	for name, tt := range map[string]struct {
		text string
		want []string
		bad  bool
	}{
		"version 2": {"version = 2\n[plugins]\n [plugins.\"io.containerd.grpc.v1.cri\".cni]\n  bin_dir = \"/usr/lib/cni\"\n", []string{"/usr/lib/cni"}, false},
		"version 3": {"version = 3\n[plugins.'io.containerd.cri.v1.runtime'.cni]\nbin_dir = ''\nbin_dirs = ['/opt/cni/bin', '/x']\n", []string{"/opt/cni/bin", "/x"}, false},
		"both":      {"[plugins.'io.containerd.grpc.v1.cri'.cni]\nbin_dir='/x'\n[plugins.'io.containerd.cri.v1.runtime'.cni]\nbin_dirs=['/x']\n", []string{"/x"}, false},
		"silent":    {"version = 2\ndisabled_plugins = ['cri']\n", nil, false},
		"no TOML":   {"version = ", nil, true},
	} {
		path := filepath.Join(t.TempDir(), "config.toml")
		if err := os.WriteFile(path, []byte(tt.text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := CNIBinDirs(path); !slices.Equal(got, tt.want) || (err != nil) != tt.bad {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
	// Files that the main one names, and those that they name.
	dir := t.TempDir()
	for name, text := range map[string]string{
		"config.toml":    "imports = ['conf.d/*.toml', '/nowhere.toml']\n[plugins.'io.containerd.cri.v1.runtime'.cni]\nbin_dirs=['/a']\n",
		"conf.d/10.toml": "\ufeffimports = ['../more.toml', '10.toml']\n[plugins.'io.containerd.cri.v1.runtime'.cni]\nbin_dirs=['/b']\n",
		"more.toml":      "[plugins.'io.containerd.grpc.v1.cri'.cni]\nbin_dir='/c'\n",
	} {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := CNIBinDirs(filepath.Join(dir, "config.toml")); err != nil || !slices.Equal(got, []string{"/a", "/b", "/c"}) {
		t.Errorf("with imports: %q, %v", got, err)
	}
	if texts, err := ContainerdTexts(dir, "/config.toml"); err != nil || len(texts) != 3 {
		t.Errorf("under another root: %q, %v", texts, err)
	}
	if got, err := CNIBinDirs("/nonexistent/config.toml"); got != nil || err != nil {
		t.Errorf("no file: %q, %v", got, err)
	}
}
