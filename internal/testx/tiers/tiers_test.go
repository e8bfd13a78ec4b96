package tiers

import (
	"os"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"
)

func TestFind(t *testing.T) {
	file := func(constraint, name string) *fstest.MapFile {
		return &fstest.MapFile{Data: []byte(constraint + "\n\npackage p\n\nfunc " + name + "(t *testing.T) {}\n\nfunc TestMain(m *testing.M) {}\n")}
	}
	root := t.TempDir()
	err := os.CopyFS(root, fstest.MapFS{
		"p/a_test.go":          file("", "TestFaultUntagged"),
		"p/b_test.go":          file("//go:build faults || release", "TestPromise"),
		"p/q/c_test.go":        file("//go:build release", "TestLong"),
		"p/d_test.go":          file("//go:build ignore", "TestIgnored"),
		"p/q/d_test.go":        file("//go:build release && kernels", "TestInMachine"),
		"p/e.go":               file("", "TestNotInTestFile"),
		"p/testdata/f_test.go": file("", "TestData"),
		".cache/g_test.go":     file("", "TestCopy"),
	})
	if err != nil {
		t.Fatal(err)
	}
	got, err := Find(root)
	if err != nil {
		t.Fatal(err)
	}
	want := []Test{
		{"./p", "TestFaultUntagged", Default}, {"./p", "TestPromise", Faults}, {"./p", "TestIgnored", Unassigned},
		{"./p/q", "TestLong", Release}, {"./p/q", "TestInMachine", Kernels},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}
