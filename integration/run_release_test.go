//go:build release

package integration

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// runTerminal is a `stellar run` on a terminal of its own.
type runTerminal struct {
	b      runBed
	cmd    *exec.Cmd
	master *os.File

	mu     sync.Mutex // guards screen
	screen strings.Builder
}

func (b runBed) onTerminal(args ...string) *runTerminal {
	b.t.Helper()
	check := func(err error) {
		b.t.Helper()
		if err != nil {
			b.t.Fatal(err)
		}
	}
	master, slave := openTerminal(b.t)
	// Each program of this line becomes the next, so the process is stellar's.
	enter := []string{"--target", strconv.Itoa(b.containerd.PID()), "--mount", "--net", "--root", "--wd", "--", "sh", "-c", inOwnFolders, "sh"}
	term := &runTerminal{b: b, cmd: exec.Command("nsenter", append(enter, b.line(args...)...)...), master: master}
	term.cmd.Stdin, term.cmd.Stdout, term.cmd.Stderr = slave, slave, slave
	term.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	check(term.cmd.Start())
	var reader sync.WaitGroup
	reader.Go(term.read)
	b.t.Cleanup(func() {
		_ = term.cmd.Process.Kill() // fails if it has ended
		check(errors.Join(term.master.Close(), slave.Close()))
		reader.Wait()
	})
	return term
}

func (term *runTerminal) read() {
	for buf := make([]byte, 4096); ; {
		n, err := term.master.Read(buf)
		if err != nil {
			return
		}
		term.mu.Lock()
		term.screen.Write(buf[:n])
		term.mu.Unlock()
	}
}

func (term *runTerminal) text() string {
	term.mu.Lock()
	defer term.mu.Unlock()
	return term.screen.String()
}

func (term *runTerminal) await(text string) {
	term.b.t.Helper()
	term.b.eventually("the terminal shows "+text, func() error {
		if screen := term.text(); !strings.Contains(screen, text) {
			return fmt.Errorf("it shows %q", screen)
		}
		return nil
	})
}

func (term *runTerminal) press(keys string) {
	term.b.t.Helper()
	if _, err := term.master.WriteString(keys); err != nil {
		term.b.t.Fatal(err)
	}
}

func (term *runTerminal) exitCode() int {
	_ = term.cmd.Wait() // the code says it
	return term.cmd.ProcessState.ExitCode()
}

func TestRunOnTerminal(t *testing.T) {
	t.Parallel()
	b := newRunBed(t)
	term := b.onTerminal("--rm", "-it", testx.BusyboxName, "sh", "-c", `tty; read -r line; echo "read $line"; exit 7`)
	term.await("/dev/pts/")
	term.press("a line\r")
	term.await("read a line")
	if code := term.exitCode(); code != 7 {
		t.Errorf("exit code %d\n%s", code, term.text())
	}

	// The exit code is the number of SIGINTs: one by Ctrl-C, one by kill.
	term = b.onTerminal("--rm", testx.BusyboxName, "sh", "-c", `trap 'n=$((n+1)); echo "got $n"' INT; trap 'exit $n' TERM; echo ready; while :; do sleep 0.1; done`)
	term.await("ready")
	b.eventually("nerdctl forwards signals", func() error { // it begins to after the container has started
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", term.cmd.Process.Pid))
		if err == nil && (string(status) != "nerdctl\n" || len(b.lines("ps", "-q")) != 1) {
			err = fmt.Errorf("the process is %s", status)
		}
		return err
	})
	b.lines("exec", b.lines("ps", "-q")[0], "true")
	term.press("\x03")
	term.await("got 1")
	for _, sig := range []os.Signal{syscall.SIGINT, syscall.SIGTERM} {
		if err := term.cmd.Process.Signal(sig); err != nil {
			t.Fatal(err)
		}
		term.await("got 2")
	}
	if code := term.exitCode(); code != 2 {
		t.Errorf("exit code %d\n%s", code, term.text())
	}

	term = b.onTerminal("-it", "--restart=always", "--ip", "192.0.2.77", testx.BusyboxName, "sh")
	term.await("is not in this node's subnet\r")
	if code := term.exitCode(); code == 0 {
		t.Errorf("a rejected container gives exit code 0\n%s", term.text())
	}
	b.wantOnly()
}

// TestRunStoppedOwner: a stopped container's fixed port is free, and the container does not wait
// for it when it starts again.
func TestRunStoppedOwner(t *testing.T) {
	t.Parallel()
	b := newRunBed(t)
	b.serve("first", "-p", "8080:7000")
	b.lines("stop", "-t", "0", "first")
	b.eventually("first has no port", func() error {
		if out := b.cli("endpoint", "ls", "-o", "wide"); strings.Contains(out, "8080:") {
			return errors.New(out)
		}
		return nil
	})
	b.serve("second", "-p", "8080:7000")
	_, _ = b.do(b.dataRoot(), "start", "first") // fails if the agent is faster
	b.eventually("first is killed", func() error {
		if running := b.lines("ps", "--format", "{{.Names}}"); !slices.Equal(running, []string{"second"}) {
			return fmt.Errorf("%v run", running)
		}
		return nil
	})
	b.lines("restart", "-t", "0", "second")
	b.answers(b.outside, "192.0.2.1:8080")
	b.wantOnly("first", "second")
}

// TestStartOfRejected: a rejected container that an earlier command has created is stopped, not removed.
func TestStartOfRejected(t *testing.T) {
	t.Parallel()
	b := startNode(t, nodeOptions{nerdctl: true})
	d := b.project("shop", composeServer+"services: {web: {<<: *server, restart: always}}\n")
	d.compose("up", "-d")
	id := b.endpointsOf("shop-web-1")[0].Container
	d.compose("stop")
	if _, err := b.containerd.Ctr("containers", "label", id, "stellar.io/mtu=1"); err != nil {
		t.Fatal(err)
	}
	b.await(id, "rejected")
	if r := d.try("start"); r.code != 5 || !strings.Contains(r.stderr, "shop-web-1 cannot get its network") || !strings.Contains(r.stderr, "stellar.io/mtu") {
		t.Errorf("start: %v", r)
	}
	if info, err := b.containerd.Ctr("containers", "info", id); err != nil || !strings.Contains(info, `explicitly-stopped": "true"`) {
		t.Errorf("the container is gone, or will restart: %v\n%s", err, info)
	}
}

// TestRunUnseen: no agent, and an agent that ignores the namespace.
func TestRunUnseen(t *testing.T) {
	t.Parallel()
	b := newRunBed(t)
	if err := b.containerd.Import("k8s.io", testx.MustBusybox(t)); err != nil {
		t.Fatal(err)
	}
	for _, mode := range []string{"-d", "--rm=false"} {
		// Only what is written before the command exits counts.
		untilExit := []string{"sh", "-c", `"$@" >"$0" 2>&1; code=$?; cat "$0"; exit $code`, filepath.Join(b.folders, "output")}
		out, err := b.within(append(untilExit, b.line(mode, "--namespace", "k8s.io", testx.BusyboxName, "sleep", "infinity")...)...)
		if err == nil || !strings.Contains(out, "the agent does not see the container") {
			t.Errorf("%s: %v\n%s", mode, err, out)
		}
		b.wantOnly()
		if left := b.lines("--namespace", "k8s.io", "ps", "-aq"); len(left) > 0 {
			t.Errorf("%s: %v is left", mode, left)
		}
	}
	if err := b.stopAgent(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if out, code := b.stellarRun(append([]string{"-d", "-p", "8080:7000"}, runServer...)...); code != 0 || !strings.Contains(out, "no network until the agent") {
		t.Errorf("without an agent: exit code %d\n%s", code, out)
	}
	b.startAgent()
	b.answers(b.outside, "192.0.2.1:8080")
}

// TestRunPrintsCtr pastes what `stellar run` prints without nerdctl into a shell.
func TestRunPrintsCtr(t *testing.T) {
	t.Parallel()
	for name, version := range map[string]testx.Version{"v1": testx.V1, "v2": testx.V2} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := startNode(t, nodeOptions{version: version})
			printed, dir := ctrPrinter(n), t.TempDir()
			if err := os.WriteFile(filepath.Join(dir, "file"), []byte("mounted\n"), 0o600); err != nil {
				t.Fatal(err)
			}
			const script = `echo "$A"; cat file; touch new || echo read-only; grep CapEff /proc/self/status
				until ip addr show eth0 | grep inet; do sleep 0.1; done; ip link set eth0 mtu 1400 && ip link show eth0`
			out := printed("--rm", "--name", unique("ctr"), "--cap-add", "net_admin", "--cap-drop", "CHOWN", "-e", "A=it's a,b", "-v", dir+":/data:ro", "-w", "/data",
				"-p", "80,8080:80", "--mac-address", "02:00:00:00:00:42", "--entrypoint", "sh", testx.BusyboxName, "-c", script)
			for _, want := range []string{"it's a,b\n", "mounted\n", "read-only\n", "CapEff:\t00000000a80435fa", "mtu 1400", "02:00:00:00:00:42"} {
				if !strings.Contains(out, want) {
					t.Errorf("no %q in:\n%s", want, out)
				}
			}
			if events := n.cli("events"); !strings.Contains(events, "8080:80/tcp, 61000:80/tcp") {
				t.Errorf("the ports are not published:\n%s", events)
			}
			if out := printed("--rm", "--name", unique("ctr"), "-u", "7", "--entrypoint", "id", testx.BusyboxName); !strings.Contains(out, "uid=7") && (version == testx.V2 || out != "") {
				t.Errorf("--user, which an older ctr lacks: %s", out)
			}
			if out := printed("--rm", testx.BusyboxName, "--appendonly", "yes"); out != "" {
				t.Errorf("arguments for the entrypoint: %s", out)
			}
		})
	}
}

// ctrPrinter returns a function that runs the commands that `stellar run` prints, and returns
// their output.
func ctrPrinter(n *node) func(args ...string) string {
	containerd, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", n.containerd.PID()))
	bin := n.t.TempDir()
	if err := errors.Join(err, os.Symlink(filepath.Join(filepath.Dir(containerd), "ctr"), filepath.Join(bin, "ctr"))); err != nil {
		n.t.Fatal(err)
	}
	return func(args ...string) string {
		n.t.Helper()
		cmd := exec.Command(binary, append([]string{"run", "--address", n.containerd.Address, "--pull=never"}, args...)...)
		cmd.Env = []string{"PATH=" + bin}
		text, _ := cmd.CombinedOutput() // it always fails
		_, commands, found := strings.Cut(string(text), "equivalent ctr commands:\n\n")
		if !found {
			return ""
		}
		commands, _, _ = strings.Cut(commands, "\n\n")
		shell := exec.Command("/bin/sh", "-ec", `sudo() { "$@"; }; `+commands)
		shell.Env = cmd.Env
		out, err := shell.CombinedOutput()
		if err != nil {
			n.t.Errorf("%s: %v\n%s", commands, err, out)
		}
		return string(out)
	}
}

// hostPorts returns what `nerdctl port` shows for a port of the container, and checks that
// `endpoint ls` agrees.
func (b runBed) hostPorts(name, port string) (addresses []string) {
	b.t.Helper()
	listed := b.cli("endpoint", "ls", "-o", "wide")
	for _, line := range b.lines("port", name) {
		if address, ok := strings.CutPrefix(line, port+"/tcp -> "); ok {
			addresses = append(addresses, address)
			if want := strings.TrimPrefix(address, "0.0.0.0:") + ":" + port + "/tcp"; !regexp.MustCompile(name + ".*" + want).MatchString(listed) {
				b.t.Errorf("endpoint ls lacks %s of %s:\n%s", want, name, listed)
			}
		}
	}
	return addresses
}

func TestRunAnyPort(t *testing.T) {
	t.Parallel()
	b := newRunBed(t)
	for _, chain := range []string{"PREROUTING", "OUTPUT"} {
		b.host.Run(t, "iptables", "-t", "nat", "-A", chain, "-m", "addrtype", "--dst-type", "LOCAL", "-p", "tcp", "--dport", "61000", "-j", "DNAT", "--to", "192.0.2.254:80")
	}
	b.background(b.host, probe, "serve", "0.0.0.0:61001")
	b.answers(b.outside, "192.0.2.1:61001")
	b.serve("one", "-p", "7000", "-p", "8080:7000")
	b.serve("all", "-P", "--expose", "7000")
	b.lines("stop", "-t", "0", "one")
	if err := b.stopAgent(syscall.SIGKILL); err != nil {
		t.Log(err)
	}
	b.startAgent()
	b.awaitReady()
	b.serve("local", "-p", "127.0.0.1::7000", "-p", "8079-8090:7000")
	b.lines("start", "one")
	for _, port := range []string{"61002", "8080", "61003", "8079"} {
		b.answers(b.outside, "192.0.2.1:"+port)
	}
	b.answers(b.host, "127.0.0.1:61004")
	for name, want := range map[string][]string{
		"one": {"0.0.0.0:8080", "0.0.0.0:61002"}, "all": {"0.0.0.0:61003"}, "local": {"0.0.0.0:8079", "127.0.0.1:61004"},
	} {
		if got := b.hostPorts(name, "7000"); !slices.Equal(got, want) {
			t.Errorf("%s has the ports %v, want %v", name, got, want)
		}
	}
}
