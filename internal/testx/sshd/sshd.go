// Package sshd runs the real OpenSSH server and sudo for a test, with keys, users and system
// directories of their own. The users, all with the client's key, are:
//
//   - root;
//   - admin, who may use sudo without a password;
//   - prompted, whose sudo asks for Password, and whose shell is tcsh with a noisy rc file;
//   - guest, who may not use sudo.
//
// Only tests use the package. Start reading at sshd.go.
package sshd

import (
	"bufio"
	"bytes"
	"cmp"
	_ "embed"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/vishvananda/netns"

	"stellar.io/stellar/internal/linux/nsx"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

//go:embed host.sh
var hostScript string

// Password is every user's password for sudo. The server itself accepts only the key.
const Password = "open sesame"

const passwordHash = "$6$stellar$WQRsp60p3UdqzcMyBJqenILHN7eXYojl7fL229NPUB/D7NLAVUb7Atij8rcbNpivzxyGqZLiav9BMSH1KwOXY."

// Config describes a server.
type Config struct {
	Netns    string   // the path of the network namespace; defaults to the test's namespace
	Listen   string   // defaults to a free port on loopback
	Env      []string // the sessions' environment; sudo keeps PATH and STELLAR_ADDRESS
	Programs []string // files that appear in its /usr/bin
}

// Server is a running sshd. It ends with the test.
type Server struct {
	// Dir contains the client's files "id", "config" and "known_hosts", and an "ssh" wrapper that uses them. The
	// configuration calls this server "remote".
	Dir string

	cfg         Config
	holder      int // the process that holds the mount namespace
	connections atomic.Int32
}

// Start starts a server, or skips the test.
func Start(t testing.TB, cfg Config) *Server {
	t.Helper()
	need.Root(t)
	need.Programs(t, "ssh", "ssh-keygen", "unshare", "nsenter")
	unpacked := testx.Unpacked(t, "sshd")
	s := &Server{Dir: t.TempDir(), cfg: cfg}
	listener, err := listen(cfg)
	if err != nil {
		t.Fatal(err)
	}
	var sessions sync.WaitGroup
	t.Cleanup(func() {
		_ = listener.Close() // ends serve
		sessions.Wait()
		if t.Failed() {
			log, _ := os.ReadFile(s.Dir + "/log") // empty without a connection
			t.Logf("sshd said:\n%s", log)
		}
	})
	if err := s.writeFiles(listener.Addr().String()); err != nil {
		t.Fatal(err)
	}
	s.hold(t, unpacked)
	sessions.Go(func() { s.serve(t, listener, &sessions) })
	return s
}

func listen(cfg Config) (l *net.TCPListener, err error) {
	address, err := net.ResolveTCPAddr("tcp", cmp.Or(cfg.Listen, "127.0.0.1:0"))
	if err != nil {
		return nil, err
	}
	if cfg.Netns == "" {
		return net.ListenTCP("tcp", address)
	}
	ns, err := netns.GetFromPath(cfg.Netns)
	if err != nil {
		return nil, err
	}
	defer func() { _ = ns.Close() }() // only a handle
	err = nsx.Do(ns, func() (err error) { l, err = net.ListenTCP("tcp", address); return err })
	return l, err
}

func (s *Server) writeFiles(address string) error {
	for _, key := range []string{"id", "host"} {
		if out, err := exec.Command("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", filepath.Join(s.Dir, key)).CombinedOutput(); err != nil {
			return fmt.Errorf("ssh-keygen: %w: %s", err, out)
		}
	}
	hostKey, err := os.ReadFile(s.Dir + "/host.pub")
	if err != nil {
		return err
	}
	client, err := exec.LookPath("ssh")
	if err != nil {
		return err
	}
	host, port, _ := net.SplitHostPort(address) // a listener's address has both
	env := "SetEnv"
	for _, variable := range append([]string{"LANG=C"}, s.cfg.Env...) {
		env += " " + strconv.Quote(variable)
	}
	const kex = "KexAlgorithms curve25519-sha256\n" // the default takes ten times the processor time
	for name, text := range map[string]string{
		"known_hosts": "test-server " + string(hostKey),
		"sshd_config": fmt.Sprintf("HostKey %s/host\nUsePAM no\nPasswordAuthentication no\nKbdInteractiveAuthentication no\nMaxSessions 1\n"+
			"GatewayPorts clientspecified\n%s\n", s.Dir, env),
		"config": fmt.Sprintf("Host remote\nHostName %s\nPort %s\nHost *\nHostKeyAlias test-server\nStrictHostKeyChecking yes\nBatchMode yes\n"+
			"IdentityFile %[3]s/id\nIdentitiesOnly yes\nUserKnownHostsFile %[3]s/known_hosts\n"+kex, host, port, s.Dir),
		"ssh": fmt.Sprintf("#!/bin/sh\nexec '%s' -F '%s/config' \"$@\"\n", client, s.Dir),
	} {
		// Write the file in a child process. A descriptor opened here could leak into a concurrent fork, and running
		// the file would then fail with ETXTBSY.
		cmd := exec.Command("install", "-m", "700", "/dev/stdin", filepath.Join(s.Dir, name))
		cmd.Stdin = strings.NewReader(text)
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("write %s: %w: %s", name, err, out)
		}
	}
	return nil
}

func (s *Server) hold(t testing.TB, unpacked string) {
	t.Helper()
	args := append([]string{"unshare", "--mount", "--propagation", "slave", "sh", "-c", "umask 022\n" + hostScript, "host.sh", s.Dir, unpacked, passwordHash}, s.cfg.Programs...)
	if s.cfg.Netns != "" {
		args = append([]string{"nsenter", "--net=" + s.cfg.Netns}, args...)
	}
	cmd := exec.Command(args[0], args[1:]...)
	var log bytes.Buffer
	cmd.Stderr = &log
	stdin, err := cmd.StdinPipe() // the holder ends when this closes
	if err != nil {
		t.Fatal(err)
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	stop := sync.OnceFunc(func() { _, _ = stdin.Close(), cmd.Wait() }) // The exit status does not matter.
	t.Cleanup(stop)
	if _, err := bufio.NewReader(stdout).ReadString('\n'); err != nil {
		stop()
		t.Fatalf("set up the host of sshd: %v\n%s", err, &log)
	}
	s.holder = cmd.Process.Pid
}

// serve starts sshd for each connection, as inetd does.
func (s *Server) serve(t testing.TB, listener *net.TCPListener, sessions *sync.WaitGroup) {
	for {
		conn, err := listener.AcceptTCP()
		if err != nil {
			return
		}
		s.connections.Add(1)
		socket, err := conn.File()
		_ = conn.Close() // socket is a copy
		if err != nil {
			t.Errorf("sshd: %v", err)
			continue
		}
		args := s.Enter("/usr/sbin/sshd", "-i", "-f", s.Dir+"/sshd_config", "-E", s.Dir+"/log")
		cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
		cmd.Stdin, cmd.Stdout = socket, socket
		err = cmd.Start()
		_ = socket.Close() // sshd has a copy
		if err == nil {
			sessions.Go(func() { _ = cmd.Wait() }) // it fails whenever the client hangs up
		}
	}
}

// ClientEnv returns environment variables that make the ssh command use this server's client configuration.
func (s *Server) ClientEnv() []string {
	return []string{"PATH=" + s.Dir + ":" + os.Getenv("PATH"), "SUDO_UID="} // the tests may run under sudo
}

// Connections returns how many connections the server has accepted.
func (s *Server) Connections() int { return int(s.connections.Load()) }

// Path converts a path on the server to a path that the test can open. The server has its own /usr, /etc, /run and
// /var/lib.
func (s *Server) Path(file string) string { return fmt.Sprintf("/proc/%d/root%s", s.holder, file) }

// Enter returns the command line that runs a program on the server's host.
func (s *Server) Enter(args ...string) []string {
	return append([]string{"nsenter", "--target", strconv.Itoa(s.holder), "--mount", "--net", "--root", "--"}, args...)
}
