package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/linux/procfs"
	"stellar.io/stellar/internal/network/dns/control"
	"stellar.io/stellar/internal/network/dns/server"
)

const (
	dnsExitTimeout  = 10 * time.Second
	dnsExitInterval = 5 * time.Millisecond
)

// stopDNS ends the node's DNS server, waits for its exit and deletes the saved zone. systemd
// restarts a server of its own, which then has no names.
func stopDNS(ctx context.Context, cfg config.Config) error {
	ctx, cancel := context.WithTimeout(ctx, dnsExitTimeout)
	defer cancel()
	zone, socket := filepath.Join(cfg.DataDir, dnsDir, dnsZone), control.SocketOf(cfg.SocketPath())
	// The agent may have been given another socket than this command, so its server is found by
	// the data directory.
	pids := dnsServersOf(zone)
	for _, pid := range pids {
		_ = syscall.Kill(pid, syscall.SIGTERM) // it may have ended
	}
	if pid := listenerOf(socket); pid > 0 && !slices.Contains(pids, pid) {
		server := control.NewClient(socket)
		defer server.Close()
		_ = server.Stop(ctx) // it may end before it answers
		pids = append(pids, pid)
	}
	for _, pid := range pids {
		for _, err := procfs.ReadLive(pid); err == nil; _, err = procfs.ReadLive(pid) {
			if !chans.Sleep(ctx, dnsExitInterval) {
				return fmt.Errorf("the DNS server (pid %d) did not exit: %w", pid, ctx.Err())
			}
		}
	}
	for _, path := range []string{zone, server.JournalOf(zone)} {
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// dnsServersOf returns the processes that startDNS has started for a zone file, and their
// successors.
func dnsServersOf(zone string) (pids []int) {
	files, _ := filepath.Glob("/proc/[0-9]*/cmdline") // the pattern is valid
	for _, file := range files {
		cmdline, _ := os.ReadFile(file) // empty if the process has ended
		args := strings.Split(string(cmdline), "\x00")
		if len(args) < 7 || args[1] != "dns" || args[2] != "serve" || args[5] != "--state" || args[6] != zone {
			continue
		}
		// In a container the same path is another directory.
		proc := filepath.Dir(file)
		theirs, errTheirs := os.Stat(filepath.Join(proc, "root", filepath.Dir(zone)))
		ours, errOurs := os.Stat(filepath.Dir(zone))
		if pid, err := strconv.Atoi(filepath.Base(proc)); errors.Join(err, errTheirs, errOurs) == nil && os.SameFile(theirs, ours) {
			pids = append(pids, pid)
		}
	}
	return pids
}

// listenerOf returns the process that listens on a socket, 0 if none does.
func listenerOf(socket string) (pid int) {
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: socket})
	if err != nil {
		return 0
	}
	defer conn.Close()
	raw, err := conn.SyscallConn()
	if err != nil {
		return 0
	}
	_ = raw.Control(func(fd uintptr) {
		if cred, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED); err == nil {
			pid = int(cred.Pid)
		}
	})
	return pid
}
