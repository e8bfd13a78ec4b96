package proxies

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"stellar.io/stellar/internal/service/traefik"
)

// startupGrace is the time in which an entrypoint script may write the file before it executes Traefik in its own process.
const startupGrace = 10 * time.Second

// The fixes of Traefik's gaps. fixAskTraefik is the advice for a gap that the user need not remove.
const (
	fixAskTraefik = "look up the other routers in Traefik's dashboard"
	fixRestart    = "restart Traefik"
)

// fileExtensions lists the formats of Traefik's files, in the order in which Traefik looks for its static configuration.
var fileExtensions = []string{".toml", ".yaml", ".yml"}

// traefikFlags returns Traefik's arguments without the name of its main command, which Traefik skips. The entry point of
// the official image runs `traefik traefik`. isServer is false for a process that serves nothing, such as the
// `traefik traefik --help` with which that entry point begins.
func traefikFlags(args []string) (flags []string, isServer bool) {
	if len(args) > 0 && args[0] == "traefik" {
		args = args[1:]
	}
	hasSubcommand := len(args) > 0 && slices.Contains([]string{"healthcheck", "version"}, args[0])
	return args, !hasSubcommand && !slices.Contains(args, "--help")
}

func inspectTraefik(proc process, args []string) Proxy {
	static, gap := readStatic(proc, args)
	if proc.getenv("LISTEN_FDS") != "" {
		gap = &Gap{Reason: "it gets its ports from systemd's socket activation", Fix: fixAskTraefik}
	}
	p := Proxy{Program: Traefik, Sockets: traefikSockets(proc, static), Traefik: traefik.Installation{HasFile: proc.hasFile}}
	p.Traefik.Files, p.gaps = readFileProvider(proc, static)
	p.gaps = append(p.gaps, unfollowed(static.UnfollowedSettings(), fixAskTraefik)...)
	if gap == nil {
		p.Traefik.Static = static
	} else {
		p.gaps = append(p.gaps, *gap)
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

// loaded returns the time by which Traefik has first read its files. Traefik may lack any later change.
func (p process) loaded() time.Time { return p.started().Add(startupGrace) }

// readStatic reads Traefik's static configuration. Like Traefik, it uses only the first source that exists: a file, the
// command line or the environment. It returns a gap if Traefik may have other settings. If the cause is an edit of the
// file, it also returns the edited settings.
func readStatic(proc process, args []string) (traefik.Static, *Gap) {
	flags := traefik.StaticFromFlags(args)
	for _, name := range staticFiles(proc, flags["configfile"]) {
		static, gap, exists := readStaticFile(proc, name)
		if exists {
			return static, gap
		}
	}
	if named := flags["configfile"]; named != "" && len(flags) == 1 {
		return nil, new(fileGap("file", named, fs.ErrNotExist)) // The file may have existed when Traefik started.
	}
	if len(args) > 0 {
		return flags, nil
	}
	if variables := traefik.StaticFromEnvironment(proc.Environment()); len(variables) > 0 {
		return variables, nil
	}
	// A Traefik without any settings serves nothing, so this one has probably read a file that is gone.
	return nil, &Gap{Reason: "Stellar finds no file, flag or variable that configures it", Fix: fixAskTraefik}
}

func readStaticFile(proc process, name string) (static traefik.Static, gap *Gap, exists bool) {
	text, info, err := proc.readFile(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil, false
	}
	if err != nil {
		return nil, new(fileGap("file", name, err)), true
	}
	document, _, err := decodeDocument(name, text)
	if err != nil {
		return nil, new(fileGap("file", name, err)), true
	}
	if info.ModTime().After(proc.loaded()) { // Traefik reads this file only when it starts.
		gap = &Gap{Reason: "its static configuration file has changed since it started", Fix: fixRestart}
	}
	return traefik.StaticFromDocument(document), gap, true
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
