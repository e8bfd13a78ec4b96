package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"stellar.io/stellar/api/server"
	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/linux/procfs"
	"stellar.io/stellar/internal/network/dns/control"
	"stellar.io/stellar/internal/network/dns/feeder"
	dnsserver "stellar.io/stellar/internal/network/dns/server"
)

const (
	// dnsDir is below the data directory; dnsLog is written where no service manager is.
	dnsDir, dnsZone, dnsLog = "dns", "zone.json", "log"
	// socketRetry is how often the local socket is tried while the process before has it.
	socketRetry, socketPatience = 20 * time.Millisecond, 20 * time.Second
	displaceTimeout             = 2 * time.Second
	// notifySocket is set in the environment of a service that systemd has started.
	notifySocket = "NOTIFY_SOCKET"
	// socketCheck is how often the server looks whether its socket still is there.
	socketCheck = time.Second
	// dnsGarbage is how many bytes of garbage the DNS server collects at a time, within these
	// percentages of its live heap. Go's 100 would be several MB more, and a query makes little.
	dnsGarbage                       = 768 << 10
	dnsMinGCPercent, dnsMaxGCPercent = 20, 50
)

type dnsServe struct {
	app           *app
	socket, state string
}

func (a *app) dnsServeCommand() *cobra.Command {
	c := &dnsServe{app: a}
	cmd := &cobra.Command{
		Use: "serve", Short: "Run this node's DNS server", Args: cobra.NoArgs,
		Long: "Normally stellar-dns.service runs this command; without systemd, the agent starts it. The\n" +
			"server answers this node's containers. It saves the names that the agent sends, and keeps\n" +
			"answering while the agent is down.",
		Example: "  stellar dns serve",
	}
	cmd.Flags().StringVar(&c.socket, "socket", "", "control socket (default: next to the agent's socket)")
	cmd.Flags().StringVar(&c.state, "state", "", "file to save the zone in (default "+filepath.Join(dnsDir, dnsZone)+" in the agent's data directory)")
	return a.attach(cmd, noTimeout, c.run)
}

func (c *dnsServe) run(ctx context.Context, _ []string, _, _ io.Writer) error {
	cfg := config.DefaultConfig()
	if c.socket == "" || c.state == "" {
		var err error
		if cfg, err = (&agentFlags{}).resolve(c.app); err != nil {
			return err
		}
		c.socket, c.state = control.SocketOf(cfg.SocketPath()), filepath.Join(cfg.DataDir, dnsDir, dnsZone)
	}
	log, _ := newLogger(c.app.releaseStderr(), cfg, c.app.getenv)
	passed, begun, err := dnsserver.Inherited(c.app.getenv)
	if err != nil {
		return err
	}
	if passed == nil && c.app.getenv(notifySocket) != "" {
		c.displace(ctx)
	}
	debug.SetGCPercent(dnsMaxGCPercent)
	runtime.MemProfileRate = 0 // this process serves no profiles, and their table takes memory
	s := dnsserver.New(dnsserver.Config{StateFile: c.state, Version: dnsVersion(), Logger: log, Passed: passed, Begun: begun, Kept: releaseMemory})
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return s.Run(ctx) })
	g.Go(func() error {
		defer cancel()
		l, err := c.listen(ctx, passed != nil)
		if err != nil {
			return err
		}
		defer l.Close()
		_, _ = daemon.SdNotify(false, daemon.SdNotifyReady) // systemd reports a missing notification itself.
		releaseMemory()
		g.Go(func() error {
			// The socket goes when Stellar leaves this machine, or another server replaces it.
			for l.InPlace() && chans.Wait(ctx, chans.NextTick(socketCheck)) {
			}
			cancel()
			return nil
		})
		return s.Control(ctx, l, func(successor int) {
			if successor > 0 {
				_, _ = daemon.SdNotify(false, "MAINPID="+strconv.Itoa(successor)) // The successor has the sockets in any case.
			}
			cancel()
		})
	})
	return g.Wait()
}

// displace ends a server that the agent has started while the unit was stopped. It would
// keep the unit from starting for good.
func (c *dnsServe) displace(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, displaceTimeout)
	defer cancel()
	cl := control.NewClient(c.socket)
	defer cl.Close()
	_ = cl.Stop(ctx) // usually there is none; listen reports one that stays
}

// releaseMemory gives the machine back what is not needed at present, and adapts the garbage
// collector to the size of the zone.
func releaseMemory() {
	debug.FreeOSMemory()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	debug.SetGCPercent(min(max(int(100*dnsGarbage/m.HeapAlloc), dnsMinGCPercent), dnsMaxGCPercent))
	procfs.ReleaseProgram()
}

// listen waits for the process before to let the socket go. It does not make the socket's directory:
// where that is removed, Stellar has left this machine. A successor retries after any other error, because
// port 53 would close with it.
func (c *dnsServe) listen(ctx context.Context, isSuccessor bool) (*server.Listener, error) {
	for end := time.Now().Add(socketPatience); ; {
		l, err := server.ListenInDir(c.socket, "stellar")
		if errors.Is(err, os.ErrNotExist) {
			return nil, fmt.Errorf("socket directory (created by the agent): %w", err)
		}
		mayRetry := isSuccessor || errors.Is(err, server.ErrInUse)
		if err == nil || !mayRetry || time.Now().After(end) {
			return l, err
		}
		if !chans.Sleep(ctx, socketRetry) {
			return nil, ctx.Err()
		}
	}
}

// dnsVersion tells two builds apart.
func dnsVersion() string { return strings.TrimSpace(version + " " + commit) }

// startDNS starts the DNS server as a process that outlives this one. A server that runs already may lack its control socket,
// for example during a handover. A second server would take that socket, and the server with port 53 would get no more names.
func startDNS(cfg config.Config) error {
	dir := filepath.Join(cfg.DataDir, dnsDir)
	if len(dnsServersOf(filepath.Join(dir, dnsZone))) > 0 {
		return feeder.ErrServerRuns
	}
	program, err := os.Executable()
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil && !atomicfile.Unwritable(err) {
		return err
	}
	log, err := os.OpenFile(filepath.Join(dir, dnsLog), os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil { // names matter more than the log
		log, err = os.OpenFile(os.DevNull, os.O_WRONLY, 0)
	}
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.Command(program, "dns", "serve", "--socket", control.SocketOf(cfg.SocketPath()), "--state", filepath.Join(dir, dnsZone))
	cmd.Stdout, cmd.Stderr, cmd.Dir = log, log, "/"
	cmd.Env = append(os.Environ(), notifySocket+"=") // it is not the service that systemd waits for
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start %s dns serve: %w", program, err)
	}
	go cmd.Wait() //nolint:errcheck // its log says why it ended; the feeder starts another
	return nil
}
