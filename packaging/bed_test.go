//go:build release

package packaging

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
)

// bed is a machine with systemd that bed.sh made; it ends with the test.
type bed struct {
	t   testing.TB
	pid int      // of its systemd
	env []string // of its commands, on top of the test's
}

// boot starts a bed with a way out, eth0 with 192.0.2.1/24, and containerd.
func boot(t testing.TB) *bed {
	t.Helper()
	b := bootSystemd(t)
	b.run("ip", "link", "add", "eth0", "type", "veth", "peer", "name", "wire")
	b.run("ip", "link", "set", "wire", "up")
	b.connect("192.0.2.1/24")
	return b
}

// connect gives eth0 an address and a default route, and starts containerd.
func (b *bed) connect(address string) {
	b.t.Helper()
	b.run("ip", "address", "add", address, "dev", "eth0")
	b.run("ip", "link", "set", "eth0", "up")
	b.run("ip", "route", "add", "default", "via", "192.0.2.254")
	b.run("systemctl", "start", "containerd")
}

// bootSystemd starts a bed without a network. env is for bed.sh.
func bootSystemd(t testing.TB, env ...string) *bed {
	t.Helper()
	b := startBed(t, "systemd", env...)
	wait.Until(t, "systemd has booted", func() error {
		_, err := b.try("systemctl", "is-system-running")
		return err
	})
	return b
}

// startBed runs bed.sh with env, and waits until the bed's first process has become the given program.
func startBed(t testing.TB, program string, env ...string) *bed {
	t.Helper()
	need.Root(t)
	need.Programs(t, "/lib/systemd/systemd", "containerd", "apt-get", "unshare", "nsenter", "ip")
	// Its name is that of the bed's control groups.
	dir, err := os.MkdirTemp("", "stellar-bed-")
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("./bed.sh", dir)
	cmd.Env = append(os.Environ(), env...)
	var log bytes.Buffer
	cmd.Stdout, cmd.Stderr = &log, &log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		wait.Until(t, "the bed leaves nothing", func() error {
			if out, err := exec.Command("./bed.sh", "clean", filepath.Base(dir)).CombinedOutput(); err != nil {
				return fmt.Errorf("%w: %s", err, out)
			}
			return os.RemoveAll(dir)
		})
		if t.Failed() {
			t.Logf("the bed said:\n%s", log.String())
		}
	})
	b := &bed{t: t}
	wait.Until(t, program+" runs", func() error {
		child, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%d/children", cmd.Process.Pid, cmd.Process.Pid))
		if err != nil {
			return err
		}
		if b.pid, err = strconv.Atoi(strings.TrimSpace(string(child))); err != nil {
			return err
		}
		if comm, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", b.pid)); err != nil || string(comm) != program+"\n" {
			return fmt.Errorf("still %q (%v)", comm, err)
		}
		return nil
	})
	return b
}

// path is where a file of the bed is seen from outside.
func (b *bed) path(file string) string { return fmt.Sprintf("/proc/%d/root%s", b.pid, file) }

func (b *bed) command(ctx context.Context, args ...string) *exec.Cmd {
	// Without --root and --wd, a test that runs in a chroot would land in the machine's real root.
	cmd := exec.CommandContext(ctx, "nsenter", append([]string{"--target", strconv.Itoa(b.pid), "--all", "--root", "--wd", "--"}, args...)...)
	cmd.Env = append(append(os.Environ(), "DEBIAN_FRONTEND=noninteractive", "LC_ALL=C.UTF-8"), b.env...)
	cmd.Dir = "/"
	return cmd
}

// try runs a program inside and returns all that it printed.
func (b *bed) try(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Minute)
	defer cancel()
	out, err := b.command(ctx, args...).CombinedOutput()
	if err != nil {
		return string(out), fmt.Errorf("%s: %w: %s", strings.Join(args, " "), err, bytes.TrimSpace(out))
	}
	return string(out), nil
}

// run is try for what must succeed.
func (b *bed) run(args ...string) string {
	b.t.Helper()
	out, err := b.try(args...)
	if err != nil {
		journal, _ := b.try("journalctl", "-u", "stellar", "--no-pager", "-n", "50")
		b.t.Fatalf("%v\n%s", err, journal)
	}
	return out
}

// put copies a file into the bed and returns its name there.
func (b *bed) put(file string) string {
	b.t.Helper()
	data, err := os.ReadFile(file)
	if err != nil {
		b.t.Fatal(err)
	}
	name := "/var/lib/stellar-bed/" + filepath.Base(file) // systemd may clear /tmp
	if err := os.WriteFile(b.path(name), data, 0o755); err != nil {
		b.t.Fatal(err)
	}
	return name
}

// await waits for the endpoint to be attached and returns address and READY.
func (b *bed) await(id string) (addr, ready string) {
	b.t.Helper()
	wait.Until(b.t, id+" has a network", func() error {
		out, err := b.try("stellar", "endpoint", "ls", "-o", "wide", "--no-headers")
		for line := range strings.Lines(out) {
			// NAMESPACE CONTAINER NETWORK IP NODE STATE AGE MAC IFNAME HOST-IF READY …
			if f := strings.Fields(line); len(f) > 10 && strings.Contains(line, id) && strings.Contains(line, "attached") {
				for _, w := range f {
					if strings.HasPrefix(w, "172.16.") || strings.HasPrefix(w, "10.64.") { // the range of `agent --init`, or that of `cluster init`
						addr = w
					}
					switch w {
					case "held", "early", "late", "sync", "adopted":
						ready = w
					}
				}
				return nil
			}
		}
		return fmt.Errorf("%w: %s", err, out)
	})
	return addr, ready
}

// pings pings from the host of the bed until stop, which returns how many were
// sent and how many answered.
func (b *bed) pings(addr string) (stop func() (sent, answered int)) {
	b.t.Helper()
	var out bytes.Buffer
	cmd := exec.Command("nsenter", "--target", strconv.Itoa(b.pid), "--net", "--", "ping", "-i", "0.05", "-W", "2", addr)
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Start(); err != nil {
		b.t.Fatal(err)
	}
	return func() (sent, answered int) {
		b.t.Helper()
		time.Sleep(200 * time.Millisecond) // so that some follow what was done
		_ = cmd.Process.Signal(os.Interrupt)
		_ = cmd.Wait()
		for line := range strings.Lines(out.String()) {
			if _, err := fmt.Sscanf(line, "%d packets transmitted, %d received", &sent, &answered); err == nil {
				return sent, answered
			}
		}
		b.t.Fatalf("ping said:\n%s", out.String())
		return 0, 0
	}
}
