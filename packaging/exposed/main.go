// Command exposed lists the internal types that are reachable from the current module's exported API, with their fields
// and methods. Other modules can use those members. apidiff misses changes to them, because it compares internal types
// only by name.
//
// Each output line states one fact that a program may rely on, so an incompatible change removes a line. During `make
// lint`, packaging/apidiff.sh runs the command and compares its output with the output for the released versions. Start
// reading in list.go.
package main

import (
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
)

func main() {
	packages, err := loadPublic()
	if err != nil {
		fmt.Fprintln(os.Stderr, "exposed:", err)
		os.Exit(1)
	}
	for _, line := range list(packages) {
		fmt.Println(line)
	}
}

// loadPublic returns the packages that other modules can import. It compiles only those packages
// and their dependencies.
func loadPublic() ([]*types.Package, error) {
	paths, err := goList("-f", `{{if and .GoFiles (ne .Name "main")}}{{.ImportPath}}{{end}}`, "./...")
	if err != nil {
		return nil, err
	}
	paths = slices.DeleteFunc(paths, isInternal)
	lines, err := goList(append([]string{"-export", "-f", "{{.ImportPath}} {{.Export}}"}, paths...)...)
	if err != nil {
		return nil, err
	}
	exportFiles := map[string]string{}
	for _, line := range lines {
		path, file, _ := strings.Cut(line, " ")
		exportFiles[path] = file
	}
	imports := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(exportFiles[path])
	})
	packages := make([]*types.Package, len(paths))
	for i, path := range paths {
		if packages[i], err = imports.Import(path); err != nil {
			return nil, fmt.Errorf("import %s: %w", path, err)
		}
	}
	return packages, nil
}

// goList runs `go list` and returns the lines of its output.
func goList(args ...string) ([]string, error) {
	cmd := exec.Command("go", append([]string{"list"}, args...)...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	return strings.Split(strings.TrimSpace(string(out)), "\n"), nil
}

func isInternal(path string) bool { return strings.Contains(path+"/", "/internal/") }
