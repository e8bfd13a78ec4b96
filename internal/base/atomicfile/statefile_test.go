package atomicfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

// position is a state whose Index alone is not worth a write.
type position struct {
	Name  string
	Index int
}

func (p position) SameAs(saved position) bool { return p.Name == saved.Name }
func (p position) NeedsFile() bool            { return p.Name != "" }

func TestStateFile(t *testing.T) {
	t.Parallel()
	f := StateFile[position]{Path: filepath.Join(t.TempDir(), "state.json")}
	for _, step := range []struct {
		name       string
		save, want position
	}{
		{"no file at first", position{Index: 1}, position{}},
		{"first write", position{"a", 2}, position{"a", 2}},
		{"same state", position{"a", 3}, position{"a", 2}},
		{"changed state", position{"b", 4}, position{"b", 4}},
		{"removal", position{Index: 5}, position{}},
	} {
		restarted := StateFile[position]{Path: f.Path}
		if err := errors.Join(f.Save(step.save), restarted.Load()); err != nil {
			t.Fatalf("%s: %v", step.name, err)
		}
		wantFile := step.want.NeedsFile()
		if restarted.Content != step.want || restarted.Exists != wantFile || f.Exists != wantFile {
			t.Errorf("%s: saved %+v and loaded %+v, want %+v", step.name, f, restarted, step.want)
		}
	}
}

func TestStateFileRetriesFailedWrite(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "missing")
	f := StateFile[position]{Path: filepath.Join(dir, "state.json")}
	state := position{Name: "a"}
	if err := f.Save(state); !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("Save without a directory: %v", err)
	}
	if err := errors.Join(os.Mkdir(dir, 0o700), f.Save(state)); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(f.Path); err != nil {
		t.Errorf("the second Save has not written the file: %v", err)
	}
}

func TestStateFileLoadsNoPartOfDamagedFile(t *testing.T) {
	t.Parallel()
	f := StateFile[position]{Path: filepath.Join(t.TempDir(), "state.json")}
	if err := os.WriteFile(f.Path, []byte(`{"Name":"a","Index":"text"}`), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := f.Load(); err == nil || f.Exists || f.Content != (position{}) {
		t.Errorf("Load returned %v, and left %+v", err, f)
	}
}
