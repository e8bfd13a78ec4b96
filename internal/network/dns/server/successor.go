package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// A server of a new version takes the place of an old one without a gap: it is started by the
// old one, with the same sockets, and the old one reads on until the new one does.

const (
	// successorEnv says that the descriptors from 3 on are the sockets, and a pipe that is
	// closed when they are read.
	successorEnv = "STELLAR_DNS_SUCCESSOR=1"
	// succeedTime bounds the start of the new one.
	succeedTime = 10 * time.Second
)

// Inherited returns the sockets of the process before, nil without one, and a function to
// call when they are read.
func Inherited(getenv func(string) string) (*Sockets, func(), error) {
	name, value, _ := strings.Cut(successorEnv, "=")
	if getenv(name) != value {
		return nil, func() {}, nil
	}
	if err := os.Unsetenv(name); err != nil {
		return nil, nil, err
	}
	sockets, err := passedSockets(os.NewFile(3, "udp"), os.NewFile(4, "tcp"))
	if err == nil && getenv(relaysEnv) != "" {
		sockets.relays, err = inheritRelays(), os.Unsetenv(relaysEnv)
	}
	ready := os.NewFile(5, "ready")
	return sockets, func() { ready.Close() }, err
}

func passedSockets(udp, tcp *os.File) (*Sockets, error) {
	defer tcp.Close()
	u, err := udpSocket(udp)
	if err != nil {
		return nil, err
	}
	t, err := net.FileListener(tcp)
	if err != nil {
		return nil, errors.Join(err, u.Close())
	}
	if listener, ok := t.(*net.TCPListener); ok {
		return &Sockets{udp: u, tcp: listener}, nil
	}
	return nil, errors.Join(errors.New("the descriptor is no TCP socket"), u.Close(), t.Close())
}

// duplicate returns a second descriptor for a socket. Unlike the result of the socket's method File, it stays non-blocking
// when it is passed to a program. All descriptors share that mode, and no deadline interrupts a blocking read.
func duplicate(socket syscall.Conn) (file *os.File, err error) {
	raw, err := socket.SyscallConn()
	if err != nil {
		return nil, err
	}
	controlErr := raw.Control(func(fd uintptr) {
		var second int
		if second, err = unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 0); err == nil {
			file = os.NewFile(uintptr(second), "socket")
		}
	})
	return file, errors.Join(controlErr, err)
}

// succeed starts program with this process's arguments and sockets, and returns its id when
// it reads them.
func (s *Server) succeed(ctx context.Context, program string) (pid int, err error) {
	s.handoverMu.Lock()
	defer s.handoverMu.Unlock()
	if s.relays.handedOver.Load() != nil {
		return 0, errors.New("the DNS server has a successor already")
	}
	s.mu.Lock()
	sockets := s.sockets
	s.mu.Unlock()
	if sockets == nil {
		return 0, errors.New("the DNS server is not listening yet")
	}
	if err := s.Save(); err != nil {
		return 0, err
	}
	udp, err := duplicate(sockets.udp)
	if err != nil {
		return 0, err
	}
	defer udp.Close()
	tcp, err := duplicate(sockets.tcp)
	if err != nil {
		return 0, err
	}
	defer tcp.Close()
	paused := s.relays.pause()
	defer func() {
		if err != nil {
			s.relays.resume(ctx, paused)
		} else {
			s.relays.handedOver.Store(&paused)
		}
	}()
	relays, err := exportRelays(paused)
	defer closeFiles(relays) // The successor has its own descriptors.
	if err != nil {
		return 0, err
	}
	r, w, err := os.Pipe()
	if err != nil {
		return 0, err
	}
	defer r.Close()
	cmd := exec.Command(program, os.Args[1:]...)
	cmd.Env = append(os.Environ(), successorEnv, relaysEnv+"=1")
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.ExtraFiles = append([]*os.File{udp, tcp, w}, relays...)
	err = cmd.Start()
	w.Close()
	if err != nil {
		return 0, err
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	ready := make(chan struct{})
	go func() { _, _ = io.ReadAll(r); close(ready) }()
	select {
	case <-ready: // closed by its end, too
		select {
		case err := <-ended:
			return 0, fmt.Errorf("%s: %w", program, errors.Join(errors.New("exited early"), err))
		case <-time.After(50 * time.Millisecond):
		}
		return cmd.Process.Pid, nil
	case <-ctx.Done():
	case <-time.After(succeedTime):
	}
	return 0, errors.Join(errors.New("the new DNS server did not start"), cmd.Process.Kill())
}

// takeSuccessor is the call of succeed. stop ends this process; it is told who comes after it.
func (s *Server) takeSuccessor(stop func(successor int)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		program, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 4096))
		pid := 0
		if err == nil {
			pid, err = s.succeed(r.Context(), string(program))
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		s.log.Info("another version takes over", "pid", pid)
		// Send the reply now, because stop closes the connection.
		w.Header().Set("Content-Length", "0")
		_ = http.NewResponseController(w).Flush() // The successor takes over even if the agent has gone.
		stop(pid)
	}
}
