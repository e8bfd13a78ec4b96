package compose

import (
	"bytes"
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"stellar.io/stellar/internal/base/input"
)

// The files that both engines look for, in their order.
var (
	defaultFiles  = []string{"compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"}
	overrideFiles = []string{"compose.override.yml", "compose.override.yaml", "docker-compose.override.yml", "docker-compose.override.yaml"}
)

// FindFiles fills in Files and Directory as nerdctl would, because it stops looking for files
// once it is given the override. Files stays empty if there are none.
func (c *Command) FindFiles(getenv func(string) string) error {
	start, err := filepath.Abs(c.Directory)
	if err != nil {
		return err
	}
	if len(c.Files) == 0 {
		c.Files = DefaultFiles(start, getenv("COMPOSE_FILE"), getenv("COMPOSE_PATH_SEPARATOR"))
	}
	if c.Files = slices.DeleteFunc(c.Files, IsOverride); len(c.Files) == 0 {
		return nil
	}
	for _, file := range c.Files {
		if c.Directory == "" && file != "-" {
			c.Directory = filepath.Dir(file)
		}
	}
	c.Directory = cmp.Or(c.Directory, start)
	return nil
}

// DefaultFiles returns the files of a command line that names none: those in the list of COMPOSE_FILE,
// or else those in the absolute dir or the nearest directory above it.
func DefaultFiles(dir, list, separator string) []string {
	if list != "" {
		return strings.Split(list, cmp.Or(separator, ":"))
	}
	for ; ; dir = filepath.Dir(dir) {
		if file := firstIn(dir, defaultFiles); file != nil {
			return append(file, firstIn(dir, overrideFiles)...)
		}
		if dir == filepath.Dir(dir) {
			return nil
		}
	}
}

// OverrideFile returns the path at which plain `docker compose` finds an override for the files in dir.
func OverrideFile(dir string) string {
	return append(firstIn(dir, overrideFiles), filepath.Join(dir, "compose.override.yaml"))[0]
}

// IsOverride reports whether `stellar compose override` has written the file. An editor may have
// added a byte-order mark or changed the line ends.
func IsOverride(path string) bool {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return false // reading would empty a pipe
	}
	text, err := input.File(path, maxOverride)
	return err == nil && bytes.HasPrefix(text, []byte(strings.TrimSpace(overrideHeader)))
}

// maxOverride bounds what IsOverride reads.
const maxOverride = 16 << 20

// firstIn returns the path of the first name that exists in dir, or nil.
func firstIn(dir string, names []string) []string {
	for _, name := range names {
		path := filepath.Join(dir, name)
		if _, err := os.Stat(path); err == nil {
			return []string{path}
		}
	}
	return nil
}

// VariablesProbe is a compose file with which `docker compose config` prints the variables that select files.
const VariablesProbe = `{name: probe, services: {probe: {image: probe, labels: {files: "${COMPOSE_FILE:-}", separator: "${COMPOSE_PATH_SEPARATOR:-}"}}}}`

// ParseVariables reads what Docker prints for VariablesProbe.
func ParseVariables(config []byte) (list, separator string) {
	p, err := Parse(config)
	if err != nil {
		return "", ""
	}
	values := p.Services["probe"].Labels
	return strings.ReplaceAll(values["files"], "$$", "$"), values["separator"]
}
