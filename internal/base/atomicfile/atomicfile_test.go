package atomicfile

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestWrite(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := filepath.Join(dir, "f")
	for _, content := range []string{"first", "", "second, longer than the first"} {
		if err := Write(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := os.ReadFile(path)
		if err != nil || string(got) != content {
			t.Errorf("read %q, %v; want %q", got, err, content)
		}
		if info, err := os.Stat(path); err != nil || info.Mode() != 0o600 {
			t.Errorf("mode %v, %v", info.Mode(), err)
		}
	}
	if entries, err := os.ReadDir(dir); err != nil || len(entries) != 1 {
		t.Errorf("left behind: %v, %v", entries, err)
	}
}

func TestWriteLeavesOldContentOnFailure(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := filepath.Join(dir, "f")
	if err := os.Mkdir(path, 0o700); err != nil { // a rename over a directory fails
		t.Fatal(err)
	}
	if err := Write(path, []byte("x"), 0o600); err == nil {
		t.Error("no error")
	}
	if entries, err := os.ReadDir(dir); err != nil || len(entries) != 1 || !entries[0].IsDir() {
		t.Errorf("left behind: %v, %v", entries, err)
	}
}

func TestFile(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", 255)
	tests := []struct {
		name, target string
		finish       func(f *File, dir string) error
		want         map[string]string
	}{
		{"commit", "f", func(f *File, _ string) error { return f.Commit() }, map[string]string{"f": "new"}},
		{"commit without fsync", "f", func(f *File, _ string) error { return f.CommitNoSync() }, map[string]string{"f": "new"}},
		{"commit as", "f", func(f *File, dir string) error { return f.CommitAs(filepath.Join(dir, "g")) }, map[string]string{"f": "old", "g": "new"}},
		{"discard", "f", func(*File, string) error { return nil }, map[string]string{"f": "old"}},
		{"longest name", long, func(f *File, _ string) error { return f.Commit() }, map[string]string{long: "new"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			path := filepath.Join(dir, tt.target)
			if err := Write(path, []byte("old"), 0o600); err != nil {
				t.Fatal(err)
			}
			f, err := Create(path)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := f.WriteString("new"); err != nil {
				t.Fatal(err)
			}
			if got, err := os.ReadFile(path); err != nil || string(got) != "old" {
				t.Errorf("before the commit: %q, %v", got, err)
			}
			if err := tt.finish(f, dir); err != nil {
				t.Fatal(err)
			}
			f.Discard()
			if entries, err := os.ReadDir(dir); err != nil || len(entries) != len(tt.want) {
				t.Errorf("directory has %v, %v; want %v", entries, err, tt.want)
			}
			for name, want := range tt.want {
				if got, err := os.ReadFile(filepath.Join(dir, name)); err != nil || string(got) != want {
					t.Errorf("%s: %q, %v; want %q", name, got, err, want)
				}
				if info, err := os.Stat(filepath.Join(dir, name)); err != nil || info.Mode() != 0o600 {
					t.Errorf("%s: %v, %v; want mode 0600", name, info, err)
				}
			}
		})
	}
}

func TestTempTarget(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{
		".f.1": "f", ".f.json.123": "f.json", "..f.1": ".f",
		"": "", ".": "", "f.1": "", ".f": "", ".f.": "", ".1": "", "..1": "", ".f.1a2": "", ".f.-1": "",
	} {
		if got, ok := TempTarget(name); got != want || ok != (want != "") {
			t.Errorf("TempTarget(%q) = %q, %v; want %q", name, got, ok, want)
		}
	}
}

func TestSweep(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := Sweep(filepath.Join(dir, "none")); err != nil {
		t.Error(err)
	}
	// A crash before the commit leaves the temporary file.
	f, err := Create(filepath.Join(dir, "f.json"))
	if err != nil {
		t.Fatal(err)
	}
	_ = f.Close()
	for _, name := range []string{"f.json", ".hidden", "f.1"} {
		if err := Write(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := Sweep(dir); err != nil {
		t.Error(err)
	}
	var names []string
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		names = append(names, e.Name())
	}
	if want := []string{".hidden", "f.1", "f.json"}; err != nil || !slices.Equal(names, want) {
		t.Errorf("%v is there, want %v: %v", names, want, err)
	}
}
