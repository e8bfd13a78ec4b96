package proxies

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"strings"
	"time"

	"github.com/pelletier/go-toml/v2"
	"go.yaml.in/yaml/v3"

	"stellar.io/stellar/internal/service/traefik"
)

// startupGrace is the time in which an entrypoint script may write the file before it executes Traefik in its own process.
const startupGrace = 10 * time.Second

// The fixes of Traefik's gaps. fixAskTraefik is the advice for a gap that the user need not remove.
const (
	fixAskTraefik = "look up the other routers in Traefik's dashboard"
	fixRestart    = "restart Traefik"
	fixFile       = "make the file a regular, valid file of at most 128 KiB"
)

// errEdited means that Traefik's file is newer than its process. Traefik reads that file only when it starts.
var errEdited = errors.New("its static configuration file has changed since it started")

// fileExtensions lists the formats of Traefik's files, in the order in which Traefik looks for its static configuration.
var fileExtensions = []string{".toml", ".yaml", ".yml"}

func inspectTraefik(proc process, args []string) Proxy {
	static, err := readStatic(proc, args)
	p := Proxy{Program: Traefik, Sockets: traefikSockets(proc, static), Traefik: traefik.Installation{HasFile: proc.hasFile}}
	p.Traefik.Files, p.gaps = readFileProvider(proc, static)
	p.gaps = append(p.gaps, unfollowed(static.UnfollowedSettings(), fixAskTraefik)...)
	switch {
	case errors.Is(err, errEdited):
		p.gaps = append(p.gaps, Gap{Reason: err.Error(), Fix: fixRestart})
	case err != nil:
		p.gaps = append(p.gaps, Gap{Reason: err.Error(), Fix: fixFile})
	case proc.getenv("LISTEN_FDS") != "":
		p.gaps = append(p.gaps, Gap{Reason: "it gets its ports from systemd's socket activation", Fix: fixAskTraefik})
	default:
		p.Traefik.Static = static
	}
	p.ReadsLabels = p.Traefik.Static.ReadsLabels()
	return p
}

// traefikSockets returns the value of Proxy.Sockets. DOCKER_HOST overrides the configured endpoint in Traefik 3.7, but
// not in 2.11.2. So both endpoints count, unless the configured endpoint is a socket that does not exist.
func traefikSockets(proc process, static traefik.Static) []fs.FileInfo {
	configured, variable := proc.socket(static.Endpoint()), proc.getenv("DOCKER_HOST")
	switch {
	case variable == "":
		return []fs.FileInfo{configured}
	case configured == nil && strings.HasPrefix(static.Endpoint(), "unix://"):
		return []fs.FileInfo{proc.socket(variable)}
	}
	return []fs.FileInfo{proc.socket(variable), configured}
}

// startedBefore reports whether a file that was modified at the given time is newer than what Traefik read at its start.
func (p process) startedBefore(modified time.Time) bool {
	return modified.After(p.started().Add(startupGrace))
}

// readStatic reads Traefik's static configuration. Like Traefik, it uses only the first source that exists: a file, the
// command line or the environment. With errEdited, it returns the settings in the edited file.
func readStatic(proc process, args []string) (traefik.Static, error) {
	flags := traefik.StaticFromFlags(args)
	for _, name := range staticFiles(proc, flags["configfile"]) {
		text, modified, err := proc.readFile(name)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("its file %.200s is unreadable", name)
		}
		document, err := decodeDocument(name, text)
		if err != nil {
			return nil, err
		}
		if proc.startedBefore(modified) {
			err = errEdited
		}
		return traefik.StaticFromDocument(document), err
	}
	if named := flags["configfile"]; named != "" && len(flags) == 1 {
		return nil, fmt.Errorf("its file %.200s does not exist", named) // The file may have existed when Traefik started.
	}
	if len(args) > 0 {
		return flags, nil
	}
	return traefik.StaticFromEnvironment(proc.environment()), nil
}

// staticFiles returns the paths at which Traefik looks for its file, in order. named is the value of --configfile.
func staticFiles(proc process, named string) (names []string) {
	if named != "" {
		names = append(names, os.Expand(named, proc.getenv))
	}
	for _, dir := range []string{"/etc/traefik", proc.getenv("XDG_CONFIG_HOME"), proc.getenv("HOME") + "/.config", "."} {
		for _, extension := range fileExtensions {
			names = append(names, dir+"/traefik"+extension)
		}
	}
	return names
}

func decodeDocument(name string, text []byte) (map[string]any, error) {
	decode := yaml.Unmarshal
	if strings.EqualFold(path.Ext(name), ".toml") {
		decode = toml.Unmarshal
	}
	var document map[string]any
	if decode(bytes.TrimPrefix(text, []byte("\ufeff")), &document) != nil { // The decoder's error would quote the file.
		return nil, fmt.Errorf("its file %.200s is malformed", name)
	}
	return document, nil
}
