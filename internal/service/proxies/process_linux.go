package proxies

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/procfs"
)

// maxFileBytes limits the size of a configuration file, which a container controls.
const maxFileBytes = 128 << 10

// Each of these errors is a reason why a path of a process cannot be read. Its text follows the path.
var (
	errNotRegular   = errors.New("is not a regular file")
	errTooLarge     = fmt.Errorf("has more than %d KiB", maxFileBytes>>10)
	errAbsoluteLink = errors.New("is behind an absolute link")
)

// process reads the settings and files of a process. If the process exits, its methods return empty results.
type process struct{ procfs.Process }

// variables returns the environment by name. As in a Go program, the first of two equal names counts.
func (p process) variables() map[string]string {
	values := map[string]string{}
	for _, variable := range slices.Backward(p.Environment()) {
		key, value, _ := strings.Cut(variable, "=")
		values[key] = value
	}
	return values
}

func (p process) getenv(key string) string { return p.variables()[key] }

// listeningPorts implements Proxy.ListeningPorts.
func (p process) listeningPorts(protocol string) (ports []int, err error) {
	addrs, err := procfs.ListenersOf(p.Dir, protocol)
	for _, addr := range addrs {
		if !addr.Addr().IsLoopback() {
			ports = append(ports, int(addr.Port()))
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports), err
}

// netNSOf returns the inode of the network namespace of the process with the given directory, or 0 if the process has exited.
func netNSOf(dir string) uint64 {
	info, err := os.Stat(dir + "/ns/net")
	if err != nil {
		return 0
	}
	return info.Sys().(*syscall.Stat_t).Ino
}

// started returns the time at which the process began, or the zero Time if that is unknown.
func (p process) started() time.Time {
	stat, statErr := p.Stat()
	var uptime unix.Timespec
	if err := errors.Join(statErr, unix.ClockGettime(unix.CLOCK_BOOTTIME, &uptime)); err != nil {
		return time.Time{}
	}
	return time.Now().Add(time.Duration(stat.Start)*procfs.Tick - time.Duration(uptime.Nano()))
}

// belowRoot converts a path that the process would open to a path relative to its root directory.
func (p process) belowRoot(name string) string {
	if !path.IsAbs(name) {
		workDir, _ := os.Readlink(p.Dir + "/cwd")
		name = path.Join("/", workDir, name)
	}
	return strings.TrimPrefix(path.Clean(name), "/")
}

// readFile reads a regular file of the process. It follows no link that leaves the process's root directory.
func (p process) readFile(name string) (text []byte, info fs.FileInfo, err error) {
	root, err := os.OpenRoot(p.Dir + "/root")
	if err != nil {
		return nil, nil, err
	}
	defer root.Close()
	name = p.belowRoot(name)
	info, err = root.Stat(name)
	switch {
	case err != nil:
		return nil, nil, explainEscape(err)
	case !info.Mode().IsRegular():
		return nil, nil, errNotRegular
	case info.Size() > maxFileBytes:
		return nil, nil, errTooLarge
	}
	file, err := root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, nil, err
	}
	defer file.Close()
	// The container may have replaced the file since the check above.
	if opened, err := file.Stat(); err != nil || !opened.Mode().IsRegular() {
		return nil, nil, errNotRegular
	}
	text, err = io.ReadAll(io.LimitReader(file, maxFileBytes))
	if err != nil {
		return nil, nil, err
	}
	info, err = file.Stat() // The times must be at least as new as the text.
	return text, info, err
}

// explainEscape returns errAbsoluteLink if os.Root has refused a path. That refusal is its only error without an errno.
func explainEscape(err error) error {
	if _, ok := errors.AsType[syscall.Errno](err); ok {
		return err
	}
	return errAbsoluteLink
}

// readDir returns at most limit entries of a directory of the process, sorted by name.
func (p process) readDir(name string, limit int) (entries []fs.DirEntry, info fs.FileInfo, err error) {
	root, err := os.OpenRoot(p.Dir + "/root")
	if err != nil {
		return nil, nil, err
	}
	defer root.Close()
	directory, err := root.OpenFile(cmp.Or(p.belowRoot(name), "."), os.O_RDONLY|syscall.O_DIRECTORY, 0)
	if err != nil {
		return nil, nil, explainEscape(err)
	}
	defer directory.Close()
	if entries, err = directory.ReadDir(limit); err != nil && !errors.Is(err, io.EOF) {
		return nil, nil, err
	}
	slices.SortFunc(entries, func(a, b fs.DirEntry) int { return cmp.Compare(a.Name(), b.Name()) })
	info, err = directory.Stat()
	return entries, info, err
}

// hasFile reports whether the process's file system has a path. The answer is unknown behind an absolute link.
func (p process) hasFile(name string) (exists, isKnown bool) {
	root, err := os.OpenRoot(p.Dir + "/root")
	if err != nil {
		return false, false
	}
	defer root.Close()
	info, err := root.Stat(p.belowRoot(name))
	if err != nil {
		return false, errors.Is(err, fs.ErrNotExist)
	}
	return !info.IsDir(), true // Docker creates a directory if the source of a bind mount is missing.
}

// socket returns the file behind an address such as "unix:///var/run/docker.sock", or nil if there is none.
func (p process) socket(address string) fs.FileInfo {
	name, isUnix := strings.CutPrefix(address, "unix://")
	if !isUnix {
		return nil
	}
	root, err := os.OpenRoot(p.Dir + "/root")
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
