package health

import (
	"errors"
	"net"
	"os"

	"github.com/coreos/go-systemd/v22/activation"
	"golang.org/x/sys/unix"
)

// FDStore is systemd's file descriptor store, which keeps listeners open while the service restarts. Outside systemd
// it keeps nothing.
type FDStore struct{}

// Inherited returns the listeners that systemd has passed to this process, by name. Later calls return none.
func (FDStore) Inherited() map[string]*net.UnixListener {
	listeners := map[string]*net.UnixListener{}
	for _, file := range activation.Files(true) {
		l, _ := net.FileListener(file) // Store passes only listeners.
		if listener, ok := l.(*net.UnixListener); ok {
			listeners[file.Name()] = listener
		}
		_ = file.Close() // The listener has its own descriptor.
	}
	return listeners
}

// Store passes l to systemd, and replaces any listener that is stored under the same name.
func (s FDStore) Store(name string, l *net.UnixListener) error {
	raw, err := l.SyscallConn()
	if err := errors.Join(err, s.Remove(name)); err != nil {
		return err
	}
	controlErr := raw.Control(func(fd uintptr) { err = notifyWithRights("FDSTORE=1\nFDNAME="+name, unix.UnixRights(int(fd))) })
	return errors.Join(controlErr, err)
}

// Remove makes systemd close its copy of a listener. An unknown name is no error.
func (FDStore) Remove(name string) error {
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
