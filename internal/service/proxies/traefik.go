package proxies

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"
	"time"

	"github.com/pelletier/go-toml/v2"
	"go.yaml.in/yaml/v3"

	"stellar.io/stellar/internal/service/traefik"
)

// startupGrace is the time in which an entrypoint script may write the file before it executes Traefik in its own process.
const startupGrace = 10 * time.Second

// ErrEdited means that Traefik's file is newer than its process. Traefik reads that file only when it starts.
var ErrEdited = errors.New("its file has changed since it started")

// readStatic reads Traefik's static configuration. Like Traefik, it uses only the first source that exists: a file, the
// command line or the environment. With ErrEdited, it returns the settings in the edited file.
func readStatic(proc process, args []string) (traefik.Static, error) {
	flags := traefik.StaticFromFlags(args)
	for _, name := range staticFiles(proc, flags["configfile"]) {
		text, modified, err := proc.readFile(name)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("cannot read %.200s", name)
		}
		static, err := decodeStatic(name, text)
		if err == nil && modified.After(proc.started().Add(startupGrace)) {
			return static, ErrEdited
		}
		return static, err
	}
	if len(args) > 0 {
		return flags, nil
	}
	return traefik.StaticFromEnvironment(proc.environment()), nil
}

// staticFiles returns the paths at which Traefik looks for its file, in order. named is the value of --configfile.
func staticFiles(proc process, named string) (names []string) {
	if named != "" {
		names = append(names, named)
	}
	for _, dir := range []string{"/etc/traefik", proc.getenv("XDG_CONFIG_HOME"), proc.getenv("HOME") + "/.config", "."} {
		for _, extension := range []string{".toml", ".yaml", ".yml"} {
			names = append(names, dir+"/traefik"+extension)
		}
	}
	return names
}

func decodeStatic(name string, text []byte) (traefik.Static, error) {
	decode := yaml.Unmarshal
	if strings.EqualFold(path.Ext(name), ".toml") {
		decode = toml.Unmarshal
	}
	var document map[string]any
	if decode(text, &document) != nil { // The decoder's error would quote the file.
		return nil, fmt.Errorf("%.200s is malformed", name)
	}
	return traefik.StaticFromDocument(document), nil
}
