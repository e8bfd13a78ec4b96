package netsetup

import (
	"bytes"
	"errors"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// procFiles caches the descriptors of polled files in /proc. Path lookups under /proc/sys/net slow down with the number
// of namespaces, and take 0.4 ms with 200 containers.
type procFiles struct {
	mu  sync.Mutex // guards fds, and their use
	fds map[string]int
}

// readHostFile returns the content of a short file in /proc as the host namespace sees it, without
// surrounding white space. A file that does not exist is os.ErrNotExist.
func (env *env) readHostFile(path string) (string, error) {
	f := &env.proc
	f.mu.Lock()
	defer f.mu.Unlock()
	if fd, ok := f.fds[path]; ok {
		if content, err := readFromStart(fd); err == nil {
			return content, nil
		}
		// The file's interface was deleted or renamed. Reopen the path, because another interface may have that name now.
		_ = unix.Close(fd) // it was only read
		delete(f.fds, path)
	}
	var fd int
	if err := env.inHost(func() (err error) {
		fd, err = unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
		return err
	}); err != nil {
		return "", &os.PathError{Op: "open", Path: path, Err: err}
	}
	if f.fds == nil {
		f.fds = make(map[string]int)
	}
	f.fds[path] = fd
	content, err := readFromStart(fd)
	if err != nil {
		return "", &os.PathError{Op: "read", Path: path, Err: err}
	}
	return content, nil
}

func readFromStart(fd int) (string, error) {
	var buf [512]byte
	for {
		n, err := unix.Pread(fd, buf[:], 0)
		if !errors.Is(err, unix.EINTR) {
			return string(bytes.TrimSpace(buf[:max(n, 0)])), err
		}
	}
}

// close closes all descriptors. Later reads open their files again.
func (f *procFiles) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, fd := range f.fds {
		_ = unix.Close(fd) // it was only read
	}
	clear(f.fds)
}
