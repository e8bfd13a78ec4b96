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
	"syscall"
	"time"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/linux/peercred"
	"stellar.io/stellar/internal/linux/procfs"
	"stellar.io/stellar/internal/network/dns/control"
	"stellar.io/stellar/internal/network/dns/server"
)

const (
	dnsExitTimeout  = 10 * time.Second
	dnsExitInterval = 5 * time.Millisecond
)

// stopDNS stops the node's DNS server, waits for it to exit, and deletes the saved zone. If systemd manages the server,
// systemd restarts it with an empty zone.
func stopDNS(ctx context.Context, cfg config.Config) error {
	ctx, cancel := context.WithTimeout(ctx, dnsExitTimeout)
	defer cancel()
	zone, socket := filepath.Join(cfg.DataDir, dnsDir, dnsZone), control.SocketOf(cfg.SocketPath())
	// Find the server by its zone file, because the agent may use a different socket path than this command.
	pids := dnsServersOf(zone)
	for _, pid := range pids {
		_ = syscall.Kill(pid, syscall.SIGTERM) // The process may have exited already.
	}
	if pid := listenerOf(socket); pid > 0 && !slices.Contains(pids, pid) {
		server := control.NewClient(socket)
		defer server.Close()
		_ = server.Stop(ctx) // The server may exit before it answers.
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

// dnsServersOf returns the PIDs of the `stellar dns serve` processes that use the given zone file.
func dnsServersOf(zone string) (pids []int) {
	all, _ := procfs.Processes(procfs.Root) // Without a list of processes, no server is found.
	for _, process := range all {
		args := process.Arguments()
		isDNSServer := len(args) >= 6 && args[0] == "dns" && args[1] == "serve"
		if !isDNSServer || args[4] != "--state" || args[5] != zone {
			continue
		}
		// A matching path is not enough, because a DNS server in a container can use the same path for a different
		// directory. Check that the process sees the same state directory as this command does.
		theirs, errTheirs := os.Stat(filepath.Join(process.Dir, "root", filepath.Dir(zone)))
		ours, errOurs := os.Stat(filepath.Dir(zone))
		if errors.Join(errTheirs, errOurs) == nil && os.SameFile(theirs, ours) {
			pids = append(pids, process.PID)
		}
	}
	return pids
}

// listenerOf returns the PID of the process that listens on a Unix socket, or 0 if no process listens.
func listenerOf(socket string) (pid int) {
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: socket})
	if err != nil {
		return 0
	}
	defer conn.Close()
	peer, _ := peercred.Of(conn)
	return int(peer.Pid)
}
