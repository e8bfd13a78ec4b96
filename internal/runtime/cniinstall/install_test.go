package cniinstall

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestBinDirs(t *testing.T) {
	root := t.TempDir()
	at := func(dirs ...string) (out []string) {
		for _, d := range dirs {
			out = append(out, filepath.Join(root, d))
		}
		return out
	}
	if got, want := BinDirs(root, nil), at("/opt/cni/bin"); !slices.Equal(got, want) {
		t.Errorf("of an empty machine: %q", got)
	}
	if err := os.MkdirAll(filepath.Join(root, "/usr/libexec/cni"), 0o755); err != nil {
		t.Fatal(err)
	}
	got := BinDirs(root, []string{"/opt/cni/bin", "/srv/cni"})
	if want := at("/opt/cni/bin", "/usr/libexec/cni", "/srv/cni"); !slices.Equal(got, want) {
		t.Errorf("BinDirs = %q, want %q", got, want)
	}
}

// TestIntact: any change to a configuration is seen, whatever version wrote it.
func TestIntact(t *testing.T) {
	text, err := conflist(Config{Name: "stellar", Address: "unix:///run/a.sock"})
	if err != nil || !intact(text) {
		t.Fatalf("%v\n%s", err, text)
	}
	for i := range text {
		changed := slices.Clone(text)
		changed[i] ^= 1
		if i < len(text)-1 && intact(changed) {
			t.Errorf("byte %d changed from %q to %q is not seen", i, text[i], changed[i])
		}
	}
	if intact([]byte(`{"io.stellar.sha256": ""}`)) {
		t.Error("no sum is a sum")
	}
}

// TestStatusNamesMissingBridge: only the folder in which nerdctl looks needs the plugin bridge.
func TestStatusNamesMissingBridge(t *testing.T) {
	for bridgeIn, wantWarning := range map[string]bool{"/opt/cni/bin": false, "/usr/lib/cni": true, "/srv": true} {
		root := t.TempDir()
		for _, file := range []string{"/opt/cni/bin/stellar-cni", "/usr/lib/cni/stellar-cni", filepath.Join(bridgeIn, Needed)} {
			path := filepath.Join(root, file)
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, nil, 0o755)); err != nil {
				t.Fatal(err)
			}
		}
		files, err := Status(Config{Root: root, BinDirs: BinDirs(root, []string{"/usr/lib/cni"}), ConfDir: root, From: root, Name: "stellar"})
		if err != nil {
			t.Fatal(err)
		}
		if warns := slices.ContainsFunc(files, func(f File) bool { return filepath.Base(f.Path) == Needed }); warns != wantWarning {
			t.Errorf("with bridge in %s: %+v", bridgeIn, files)
		}
	}
}
