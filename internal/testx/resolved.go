package testx

import (
	"bufio"
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"

	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
)

const (
	envResolved = "STELLAR_RESOLVED"
	dirResolved = ".cache/systemd-resolved"
)

// resolvedHost is a script that runs in a new mount namespace. It mounts a private /run and /etc, and then runs the
// system bus.
const resolvedHost = `set -e
mount -t tmpfs -o mode=755 tmpfs /run
mkdir -p /run/dbus /run/systemd /run/etc/upper /run/etc/work
mount -t overlay -o lowerdir=/etc,upperdir=/run/etc/upper,workdir=/run/etc/work overlay /etc
rm -rf /etc/resolv.conf /etc/machine-id /etc/systemd/resolved.conf /etc/systemd/resolved.conf.d
ln -s /run/systemd/resolve/stub-resolv.conf /etc/resolv.conf
echo 0123456789abcdef0123456789abcdef >/etc/machine-id
printf 'passwd: files\ngroup: files\nhosts: files dns\n' >/etc/nsswitch.conf
grep -q ^systemd-resolve: /etc/passwd || echo systemd-resolve:x:64053:64053::/:/bin/false >>/etc/passwd
cat >/run/dbus/bus.conf <<END
<busconfig><type>system</type><listen>unix:path=/run/dbus/system_bus_socket</listen><auth>EXTERNAL</auth>
<policy context="default"><allow user="*"/><allow own="*"/><allow send_destination="*"/><allow receive_sender="*"/></policy></busconfig>
END
exec dbus-daemon --config-file=/run/dbus/bus.conf --nofork --nopidfile --nosyslog --print-address`

// Resolved runs the real systemd-resolved for a test. It has a private system bus, /run and /etc, and its resolv.conf
// points to the stub resolver.
type Resolved struct {
	t    TB
	ns   *NetNS
	bin  string
	bus  int // the process that holds the mount namespace
	stop func()
}

// ResolvedFiles returns the directory into which `make deps` unpacked systemd-resolved and D-Bus. It skips the test if
// they are missing.
func ResolvedFiles(t TB) string {
	t.Helper()
	dir := cached(t, envResolved, dirResolved)
	need.Programs(t, filepath.Join(dir, "bin", "systemd-resolved"), "dbus-daemon")
	return dir
}

// NewResolved starts the system bus. Call Start to run systemd-resolved. Both stop when the test ends.
func NewResolved(t TB, ns *NetNS) *Resolved {
	t.Helper()
	need.Programs(t, "unshare", "nsenter")
	r := &Resolved{t: t, ns: ns, bin: filepath.Join(ResolvedFiles(t), "bin"), stop: func() {}}
	cmd, start := ns.Command("unshare", "--mount", "--propagation", "slave", "sh", "-c", resolvedHost)
	var log bytes.Buffer
	cmd.Stderr = &log
	ready, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatalf("%v", err)
	}
	stop := r.background(cmd, start)
	if _, err := bufio.NewReader(ready).ReadString('\n'); err != nil {
		stop()
		t.Fatalf("the system bus does not start: %v\n%s", err, &log)
	}
	r.bus = cmd.Process.Pid
	return r
}

func (r *Resolved) background(cmd *exec.Cmd, start func() error) (stop func()) {
	r.t.Helper()
	if err := start(); err != nil {
		r.t.Fatalf("%v", err)
	}
	stop = sync.OnceFunc(func() {
		_ = cmd.Process.Signal(syscall.SIGKILL)
		_ = cmd.Wait()
	})
	r.t.Cleanup(stop)
	return stop
}

// Enter returns the command line that runs a program with the bus, /run and /etc of r. The
// network namespace stays the caller's.
func (r *Resolved) Enter(args ...string) []string {
	return append([]string{"nsenter", "--target", strconv.Itoa(r.bus), "--mount", "--root", "--"}, args...)
}

// Output runs a program on the host, and returns what it printed.
func (r *Resolved) Output(args ...string) (string, error) {
	args = r.Enter(args...)
	return r.ns.Output(args[0], args[1:]...)
}

// Ctl runs resolvectl.
func (r *Resolved) Ctl(args ...string) (string, error) {
	return r.Output(append([]string{filepath.Join(r.bin, "resolvectl")}, args...)...)
}

// Start starts systemd-resolved with the given lines in its [Resolve] section, and waits until it answers. It first
// kills any running instance and deletes the saved link settings.
func (r *Resolved) Start(settings string) {
	r.t.Helper()
	r.stop()
	root := fmt.Sprintf("/proc/%d/root", r.bus)
	if err := os.RemoveAll(root + "/run/systemd/resolve/netif"); err != nil {
		r.t.Fatalf("%v", err)
	}
	conf := "[Resolve]\nFallbackDNS=\nLLMNR=no\nMulticastDNS=no\nDNSSEC=no\n" + settings + "\n"
	if err := os.WriteFile(root+"/etc/systemd/resolved.conf", []byte(conf), 0o644); err != nil {
		r.t.Fatalf("%v", err)
	}
	args := r.Enter(filepath.Join(r.bin, "systemd-resolved"))
	r.stop = r.background(r.ns.Command(args[0], args[1:]...))
	wait.Until(r.t, "systemd-resolved answers", func() error {
		_, err := r.Ctl("statistics")
		return err
	})
}
