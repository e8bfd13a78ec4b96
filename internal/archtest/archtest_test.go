package archtest

import (
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

const module = "stellar.io/stellar"

type pkg struct {
	ImportPath, Name, Doc string
	Imports, Deps         []string
	GoFiles               []string
}

func packages(t *testing.T) []pkg {
	t.Helper()
	need.Checkout(t)
	cmd := exec.Command("go", "list", "-tags", testx.BuildTags, "-json=ImportPath,Name,Doc,Imports,Deps,GoFiles", module+"/...")
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	var pkgs []pkg
	for dec := json.NewDecoder(strings.NewReader(string(out))); ; {
		var p pkg
		err := dec.Decode(&p)
		if errors.Is(err, io.EOF) {
			return pkgs
		}
		if err != nil {
			t.Fatal(err)
		}
		pkgs = append(pkgs, p)
	}
}

// required lists the libraries that the project is built on, with the packages that must
// import them in the program, not only in tests.
var required = map[string][]string{
	"github.com/containerd/containerd/api": {"events"},
	"github.com/containerd/typeurl/v2":     {"events"},
	"github.com/hashicorp/raft":            {"raftstore"},
	"github.com/hashicorp/raft-boltdb/v2":  {"raftstore"},
	"github.com/vishvananda/netlink":       {"internal/diagnose/host", "netsetup", "routes", "routes/tunnel"},
	"github.com/vishvananda/netns":         {"internal/linux/nsx", "netsetup", "routes"},
}

func TestRequiredLibraries(t *testing.T) {
	imports := map[string][]string{}
	for _, p := range packages(t) {
		imports[strings.TrimPrefix(p.ImportPath, module+"/")] = p.Imports
	}
	out, err := exec.Command("go", "list", "-tags", testx.BuildTags, "-deps", module+"/cmd/stellar").Output()
	if err != nil {
		t.Fatal(err)
	}
	linked := strings.Fields(string(out))
	for library, users := range required {
		for _, user := range users {
			if !slices.ContainsFunc(imports[user], func(imp string) bool { return imp == library || strings.HasPrefix(imp, library+"/") }) {
				t.Errorf("%s does not import %s", user, library)
			}
			if !slices.Contains(linked, module+"/"+user) {
				t.Errorf("cmd/stellar does not link %s", user)
			}
		}
	}
}

// TestDependenciesAreExplained: every direct requirement has its line in
// docs/internals/dependencies.md.
func TestDependenciesAreExplained(t *testing.T) {
	need.Checkout(t)
	out, err := exec.Command("go", "list", "-m", "-f", "{{if not (or .Indirect .Main)}}{{.Path}}{{end}}", "all").Output()
	if err != nil {
		t.Fatal(err)
	}
	doc, err := os.ReadFile("../../docs/internals/dependencies.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range strings.Fields(string(out)) {
		if !strings.Contains(string(doc), path) {
			t.Errorf("docs/internals/dependencies.md does not say why %s is needed", path)
		}
	}
}

// TestPackageComments: each package says what it promises.
func TestPackageComments(t *testing.T) {
	for _, p := range packages(t) {
		if len(p.GoFiles) > 0 && p.Doc == "" && !strings.HasSuffix(p.Name, "v1connect") && !strings.HasSuffix(p.ImportPath, "/v1") {
			t.Errorf("%s has no package comment", p.ImportPath)
		}
	}
}
