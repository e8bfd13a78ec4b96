package proxies

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"strings"
	"syscall"
)

// maxFileBytes limits the size of a configuration file, which a container controls.
const maxFileBytes = 128 << 10

var errNoTextFile = errors.New("not a regular file of at most 128 KiB")

// process is a process's directory under /proc. If the process exits, its methods return empty results.
type process string

func (p process) name() string {
	text, _ := os.ReadFile(string(p) + "/comm")
	return strings.TrimSpace(string(text))
}

func (p process) list(file string) []string {
	text, _ := os.ReadFile(string(p) + "/" + file)
	return strings.Split(strings.TrimSuffix(string(text), "\x00"), "\x00")
}

// arguments returns the command line without the program's name.
func (p process) arguments() []string { return p.list("cmdline")[1:] }

func (p process) environment() []string { return p.list("environ") }

func (p process) getenv(key string) string {
	for _, variable := range p.environment() {
		if value, found := strings.CutPrefix(variable, key+"="); found {
			return value
		}
	}
	return ""
}

func (p process) netNS() uint64 {
	info, err := os.Stat(string(p) + "/ns/net")
	if err != nil {
		return 0
	}
	return info.Sys().(*syscall.Stat_t).Ino
}

// belowRoot converts a path that the process would open to a path relative to its root directory.
func (p process) belowRoot(name string) string {
	if !path.IsAbs(name) {
		workDir, _ := os.Readlink(string(p) + "/cwd")
		name = path.Join("/", workDir, name)
	}
	return strings.TrimPrefix(path.Clean(name), "/")
}

// readFile reads a regular file of the process. It follows no link that leaves the process's root directory.
func (p process) readFile(name string) ([]byte, error) {
	root, err := os.OpenRoot(string(p) + "/root")
	if err != nil {
		return nil, err
	}
	defer root.Close()
	name = p.belowRoot(name)
	info, err := root.Stat(name)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() || info.Size() > maxFileBytes {
		return nil, errNoTextFile
	}
	file, err := root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	// The container may have replaced the file since the check above.
	if opened, err := file.Stat(); err != nil || !os.SameFile(info, opened) {
		return nil, errNoTextFile
	}
	return io.ReadAll(io.LimitReader(file, maxFileBytes))
}

// socket returns the file behind an address such as "unix:///var/run/docker.sock", or nil if there is none.
func (p process) socket(address string) fs.FileInfo {
	name, isUnix := strings.CutPrefix(address, "unix://")
	if !isUnix {
		return nil
	}
	root, err := os.OpenRoot(string(p) + "/root")
	if err != nil {
		return nil
	}
	defer root.Close()
	name = p.belowRoot(name)
	// In many images, /var/run is an absolute link to /run, which os.Root does not follow.
	for _, candidate := range []string{name, strings.TrimPrefix(name, "var/")} {
		if info, err := root.Stat(candidate); err == nil {
			return info
		}
	}
	return nil
}
