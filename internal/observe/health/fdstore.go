package health

import (
	"errors"
	"net"
	"os"

	"github.com/coreos/go-systemd/v22/activation"
	"golang.org/x/sys/unix"
)

// FDStore keeps listening sockets open while the agent restarts. It stores each socket in two places:
//   - in systemd's file descriptor store, which outlives the process;
//   - in a duplicate descriptor, for when the agent restarts without exiting.
//
// FDStore is not safe for concurrent use.
type FDStore struct{ files map[string]*os.File }

// NewFDStore returns a store with the listeners that systemd has passed to this process. Call it only once, and before
// starting any child process.
func NewFDStore() *FDStore {
	s := &FDStore{files: map[string]*os.File{}}
	for _, file := range activation.Files(true) {
		s.files[file.Name()] = file
	}
	return s
}

// Inherited returns new descriptors of the stored listeners, by name. The caller closes them.
func (s *FDStore) Inherited() map[string]*net.UnixListener {
	listeners := map[string]*net.UnixListener{}
	for name, file := range s.files {
		// If FileListener fails, the socket is skipped. The caller then creates a new listener.
		l, _ := net.FileListener(file)
		if listener, ok := l.(*net.UnixListener); ok {
			listeners[name] = listener
		}
	}
	return listeners
}

// Store saves the listener under the given name, and replaces any listener that was stored under that name.
func (s *FDStore) Store(name string, l *net.UnixListener) error {
	raw, err := l.SyscallConn()
	if err := errors.Join(err, s.Remove(name)); err != nil {
		return err
	}
	file, err := l.File()
	if err != nil {
		return err
	}
	s.files[name] = file
	controlErr := raw.Control(func(fd uintptr) { err = notifyWithRights("FDSTORE=1\nFDNAME="+name, unix.UnixRights(int(fd))) })
	return errors.Join(controlErr, err)
}

// Remove closes the stored copies of a listener. An unknown name is no error.
func (s *FDStore) Remove(name string) error {
	// For an unknown name, the file is nil and Close returns a harmless error.
	_ = s.files[name].Close()
	delete(s.files, name)
	return notifyWithRights("FDSTOREREMOVE=1\nFDNAME="+name, nil)
}

// notifyWithRights sends an sd_notify message with file descriptors attached (SCM_RIGHTS). The go-systemd library
// cannot attach descriptors.
func notifyWithRights(message string, rights []byte) error {
	address := os.Getenv("NOTIFY_SOCKET")
	if address == "" {
		return nil
	}
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	return errors.Join(unix.Sendmsg(fd, []byte(message), rights, &unix.SockaddrUnix{Name: address}, 0), unix.Close(fd))
}
