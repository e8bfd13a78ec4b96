package compose

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"
)

// The files that nerdctl looks for, in its order.
var (
	defaultFiles  = []string{"compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"}
	overrideFiles = []string{"compose.override.yml", "compose.override.yaml", "docker-compose.override.yml", "docker-compose.override.yaml"}
)

// FindFiles fills in Files and Directory as nerdctl would, because it stops looking for files
// once it is given the override. Files stays empty if there are none.
func (c *Command) FindFiles(getenv func(string) string) error {
	if list := getenv("COMPOSE_FILE"); len(c.Files) == 0 && list != "" {
		c.Files = strings.Split(list, cmp.Or(getenv("COMPOSE_PATH_SEPARATOR"), ":"))
	}
	start, err := filepath.Abs(c.Directory)
	if err != nil {
		return err
	}
	for dir := start; len(c.Files) == 0; dir = filepath.Dir(dir) {
		if file := firstIn(dir, defaultFiles); file != nil {
			c.Files = append(file, firstIn(dir, overrideFiles)...)
		} else if dir == filepath.Dir(dir) {
			return nil
		}
	}
	for _, file := range c.Files {
		if c.Directory == "" && file != "-" {
			c.Directory = filepath.Dir(file)
		}
	}
	c.Directory = cmp.Or(c.Directory, start)
	return nil
}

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
