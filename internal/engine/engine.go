// Package engine runs Docker and nerdctl for `stellar run` and `stellar compose`. It holds the code common to both engines,
// and the subpackages docker and nerdctl hold the rest. It runs in the CLI. Start with engine.go.
package engine

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
)

// Name is the name of an engine's command.
type Name string

// The supported container engines.
const (
	Nerdctl Name = "nerdctl"
	Docker  Name = "docker"
)

// Variable is the environment variable that selects the engine for `stellar run` and for new compose projects.
const Variable = "STELLAR_ENGINE"

// Installed maps each installed engine to the path of its program.
type Installed map[Name]string

// Find looks for the engines in $PATH.
func Find() Installed {
	found := Installed{}
	var files []os.FileInfo
	for _, engine := range []Name{Nerdctl, Docker} {
		path, err := exec.LookPath(string(engine))
		file, statErr := os.Stat(path)
		// Some users link docker to nerdctl.
		if err == nil && statErr == nil && !slices.ContainsFunc(files, func(f os.FileInfo) bool { return os.SameFile(f, file) }) {
			found[engine], files = path, append(files, file)
		}
	}
	return found
}

// Parse validates an engine name, and checks that the engine is installed. An empty name is allowed. source names the flag
// or variable for error messages.
func (e Installed) Parse(source, name string) (Name, error) {
	switch engine := Name(strings.ToLower(strings.TrimSpace(name))); {
	case engine != "" && engine != Docker && engine != Nerdctl:
		return "", api.Errorf(api.CodeInvalid, "%s: %q is not docker or nerdctl", source, name)
	case engine != "" && e[engine] == "":
		return "", api.Errorf(api.CodeNotFound, "%s: %s is not in $PATH", source, engine)
	default:
		return engine, nil
	}
}

// Preferred returns the engine for new containers.
func (e Installed) Preferred() Name {
	if e[Nerdctl] != "" {
		return Nerdctl
	}
	return Docker
}

// Exec replaces this process with the given program. It returns only on failure.
func Exec(path string, args []string) error {
	return fmt.Errorf("start %s: %w", path, unix.Exec(path, append([]string{filepath.Base(path)}, args...), os.Environ()))
}

// Exists reports whether there is a file or directory at path.
func Exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
