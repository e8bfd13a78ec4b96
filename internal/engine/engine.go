// Package engine runs Docker and nerdctl for `stellar run` and `stellar compose`. It has what both
// engines share. The packages docker and nerdctl below it have all that Stellar knows of each.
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

// The engines.
const (
	Nerdctl Name = "nerdctl"
	Docker  Name = "docker"
)

// Variable chooses the engine of `stellar run` and of new compose projects.
const Variable = "STELLAR_ENGINE"

// Installed has the paths of the installed engines.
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

// Parse reads the name of an installed engine, or "", from a flag or variable called source.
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

// Exec replaces this process, and returns only if it cannot.
func Exec(path string, args []string) error {
	return fmt.Errorf("start %s: %w", path, unix.Exec(path, append([]string{filepath.Base(path)}, args...), os.Environ()))
}

// Exists reports whether there is a file or directory at path.
func Exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
