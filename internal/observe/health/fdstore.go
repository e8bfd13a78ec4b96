package health

import (
	"errors"
	"net"
	"os"

	"github.com/coreos/go-systemd/v22/activation"
	"golang.org/x/sys/unix"
)

// FDStore keeps listeners open while the agent restarts. systemd's file descriptor store holds them between two
// processes, and FDStore holds a copy of each for a restart within this process. It is not safe for concurrent use.
type FDStore struct{ files map[string]*os.File }

// NewFDStore takes the listeners that systemd has passed to this process. A process calls it once, before it starts a program.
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
		l, _ := net.FileListener(file) // After an error, the caller creates a new listener.
		if listener, ok := l.(*net.UnixListener); ok {
			listeners[name] = listener
		}
	}
	return listeners
}

// Store replaces the named listener.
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
	_ = s.files[name].Close() // It fails only for an unknown name.
	delete(s.files, name)
	return notifyWithRights("FDSTOREREMOVE=1\nFDNAME="+name, nil)
}

// notifyWithRights is sd_notify with file descriptors, which go-systemd lacks.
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
