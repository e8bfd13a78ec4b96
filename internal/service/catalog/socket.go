package catalog

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"

	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/service/dockerapi"
)

// Each network's discovery socket is at RUNDIR/discovery/NETWORK/docker.sock.
//   - RUNDIR/discovery is root-only, which keeps out the host's other users.
//   - Containers bind-mount NETWORK. This directory and the socket are open to all, so non-root containers can connect.
//
// The directories are never deleted, because that would break existing bind mounts.
const (
	socketsDir = "discovery"
	socketName = "docker.sock"
)

func socketPath(runDir, network string) string {
	return filepath.Join(runDir, socketsDir, network, socketName)
}

type socket struct {
	list *dockerapi.List
	stop func()
}

// sockets manages the open discovery sockets, one per network.
type sockets struct {
	cfg            Config
	registerClient func(pid int) bool
	prepareFor     func(ctx context.Context, network string, pid int, userAgent string) bool
	open           map[string]*socket
	inherited      map[string]*net.UnixListener // the previous process's listeners; nil after the first reconcile
}

// reconcile opens a socket for each of the networks, and removes all other sockets. It returns the errors of the
// sockets that could not be opened, by network name.
func (s *sockets) reconcile(ctx context.Context, networks map[string]network) (failures map[string]error) {
	failures = map[string]error{}
	for name := range networks {
		if s.open[name] != nil {
			continue
		}
		l, err := s.listener(name)
		if err != nil {
			failures[name] = err
			continue
		}
		server := dockerapi.Server{List: dockerapi.NewList(), Node: s.cfg.Name, Version: s.cfg.Version, PinClient: s.registerClient}
		s.open[name] = &socket{list: server.List, stop: spawn(ctx, func(ctx context.Context) {
			server.PrepareFor = func(pid int, userAgent string) bool { return s.prepareFor(ctx, name, pid, userAgent) }
			if err := server.Run(ctx, l); err != nil {
				s.cfg.Logger.Error("discovery socket failed", "network", name, "err", err)
			}
		})}
		s.cfg.Logger.Info("discovery socket opened", "network", name)
	}
	for name, open := range s.open {
		if _, wanted := networks[name]; !wanted {
			s.remove(name)
			open.stop()
			delete(s.open, name)
		}
	}
	for name, l := range s.inherited {
		s.remove(name)
		_ = l.Close() // A Close error is harmless: this process never used the listener.
	}
	s.inherited = nil
	return failures
}

// listener returns the previous process's listener if its socket still exists, and otherwise a new listener.
func (s *sockets) listener(network string) (*net.UnixListener, error) {
	path := socketPath(s.cfg.RunDir, network)
	if l := s.inherited[network]; l != nil {
		delete(s.inherited, network)
		if file, err := os.Lstat(path); err == nil && file.Mode().Type() == fs.ModeSocket {
			return l, nil
		}
		_ = l.Close() // A Close error is harmless: without its socket file, the listener is unreachable.
	}
	l, err := listen(path)
	if err != nil {
		return nil, err
	}
	if err := s.cfg.Listeners.Store(network, l); err != nil {
		s.cfg.Logger.Warn("the discovery socket will refuse connections while the agent restarts", "network", network, "err", err)
	}
	return l, nil
}

func (s *sockets) remove(network string) {
	err := errors.Join(s.cfg.Listeners.Remove(network), atomicfile.IgnoreMissing(os.Remove(socketPath(s.cfg.RunDir, network))))
	if err != nil {
		s.cfg.Logger.Warn("cannot remove the discovery socket", "network", network, "err", err)
		return
	}
	s.cfg.Logger.Info("discovery socket removed", "network", network)
}

// stop shuts down the servers, but keeps the socket files for the next agent process.
func (s *sockets) stop() {
	for _, open := range s.open {
		open.stop()
	}
}

// listen creates a Unix socket at path, replacing any old socket. It also sets the modes of the two parent directories,
// because Docker may have created them with other modes for a container's bind mount.
func listen(path string) (*net.UnixListener, error) {
	mounted := filepath.Dir(path)
	private := filepath.Dir(mounted)
	if err := os.MkdirAll(mounted, 0o755); err != nil {
		return nil, err
	}
	// Create the socket at a temporary path outside the directory that containers mount. Otherwise a container could
	// replace the socket with a symlink before the chmod. The temporary path also omits the network's name, so a long
	// name cannot exceed the length limit of socket paths.
	draft := filepath.Join(private, ".new")
	if err := errors.Join(os.Chmod(private, 0o700), os.Chmod(mounted, 0o755), atomicfile.IgnoreMissing(os.Remove(draft))); err != nil {
		return nil, err
	}
	l, err := net.ListenUnix("unix", &net.UnixAddr{Net: "unix", Name: draft})
	if err != nil {
		return nil, err
	}
	l.SetUnlinkOnClose(false)
	// Remove path before the rename, because path may be an empty directory. Docker creates that directory if a
	// container bind-mounts the socket file while the file does not exist.
	if err := errors.Join(os.Chmod(draft, 0o666), atomicfile.IgnoreMissing(os.Remove(path)), os.Rename(draft, path)); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

// SocketPaths returns the socket path for each network directory under runDir. The socket itself may not exist.
func SocketPaths(runDir string) (paths []string, err error) {
	networks, err := os.ReadDir(filepath.Join(runDir, socketsDir))
	for _, network := range networks {
		if network.IsDir() {
			paths = append(paths, socketPath(runDir, network.Name()))
		}
	}
	return paths, err
}

// Clean deletes the discovery sockets and the file with the saved container lists. The agent must be stopped.
func Clean(runDir, dataDir string) error {
	paths, err := SocketPaths(runDir)
	errs := []error{atomicfile.IgnoreMissing(err), atomicfile.IgnoreMissing(os.Remove(filepath.Join(dataDir, fileName)))}
	for _, path := range paths {
		errs = append(errs, atomicfile.IgnoreMissing(os.Remove(path)))
	}
	return errors.Join(errs...)
}
