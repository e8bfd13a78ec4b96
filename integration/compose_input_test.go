//go:build release

package integration

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// TestComposeBadInput: each bad input gives one error, and leaves containers and networks as they were.
func TestComposeBadInput(t *testing.T) {
	t.Parallel()
	b := startNode(t, nodeOptions{nerdctl: true})
	file := func(ports, subnet string) string {
		return composeServer + "services: {web: {<<: *server, ports: [" + ports + "]}}\nnetworks: {default: {ipam: {config: [{subnet: " + subnet + "}]}}}\n"
	}
	good := b.project("good", "\ufeff"+strings.ReplaceAll(file(`"8080:80"`, "10.5.0.0/24"), "\n", "\r\n"))
	good.compose("up", "-d")
	b.serves(b.outside, "192.0.2.1:8080", "web")
	var listener net.Listener
	if err := b.host.Do(func() (err error) { listener, err = net.Listen("tcp4", ":8081"); return err }); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() }) // nothing was written
	state := func() string { return b.nerd("ps", "-aq") + b.cli("network", "ls", "-o", "name") }
	before := state()

	for _, tt := range []struct {
		project, file string
		code          int
		want          string
	}{
		{"bad", "services: [\n", 1, "yaml"},
		{"bad", file(`"8080:80"`, "10.6.0.0/24"), 7, "port 8080/tcp is taken by the container good-web-1"},
		{"good", file(`"8081:80"`, "10.5.0.0/24"), 7, "port 8081/tcp is taken by a process on this host"},
		{"good", file(`"22:22"`, "10.5.0.0/24"), 2, "host port 22 is reserved"},
		{"bad", file("", "10.5.0.0/16"), 7, "good-default"},
		{"bad", composeServer + "services: {a: {<<: *server}, b: {<<: *server, depends_on: [a], command: [/missing]}}\n", 1, "/missing"},
		// Only the agent can tell that this address is not in the node's subnet.
		{"bad", composeServer + "services: {a: {<<: *server}, b: {<<: *server, labels: {stellar.io/ip: 10.9.9.9}}}\n", 5, "10.9.9.9"},
	} {
		r := b.project(tt.project, tt.file).refuses(tt.code, tt.want, "up", "-d")
		if n := strings.Count("\n"+r.stderr, "\nstellar: "); n > 1 {
			t.Errorf("%d errors: %v", n, r)
		}
		if after := state(); after != before {
			t.Errorf("%s: containers and networks were\n%s\nand are\n%s\n%v", tt.want, before, after, r)
		}
	}
	b.serves(b.outside, "192.0.2.1:8080", "web")

	withoutNerdctl := good.command(good.path, "env", "PATH="+t.TempDir(), binary, "compose", "up")
	if r := b.output(withoutNerdctl); r.code != 4 || !strings.Contains(r.stderr, "needs Docker or nerdctl") {
		t.Errorf("without nerdctl: %v", r)
	}

	// Ctrl-C goes to the terminal's process group, `kill` to one process.
	for _, tt := range []struct {
		group bool
		args  []string
	}{{true, []string{"up"}}, {false, []string{"up", "-d"}}} {
		b.project("slow", "").interruptUp(tt.group, tt.args)
		if after := state(); after != before {
			t.Errorf("SIGINT to %+v: containers and networks were\n%s\nand are\n%s", tt, before, after)
		}
	}
	b.project("slow", composeServer+"services: {b: {<<: *server}}\n").compose("create") // the container's name is free
	b.readsEnvFiles()
}

// readsEnvFiles checks that env files fill in the compose file's variables as with Docker, and reach no other service.
func (b *node) readsEnvFiles() {
	d := b.project("vars", composeServer+`services:
  db: {<<: *server, environment: {LOGIN: "${ACCOUNT:-nobody}:${PASSWORD}:${UNUSED:-}"}}
  web: {<<: *server}
`)
	d.write(".env", "PASSWORD=default\nUNUSED=default\n")
	d.write("first.env", "\ufeffACCOUNT=admin\r\nPASSWORD=overridden") // The last line has no end.
	d.write("second.env", "\ufeffPASSWORD=\"${ACCOUNT} secret\"\r\n"+strings.Repeat("# This file is larger than a pipe's default buffer.\n", 2000))
	const withFlags = "stellar compose --env-file first.env --env-file second.env "
	wantOutput(b.t, d.unattended(withFlags+"up -d; "+withFlags+"exec -T db env"), 0, "LOGIN=admin:admin secret:\n")
	wantOutput(b.t, d.unattended("COMPOSE_ENV_FILES=first.env,second.env stellar compose config"), 0, "admin:admin secret:")
	wantOutput(b.t, d.unattended("stellar compose config"), 0, "nobody:default:default")
	wantOutput(b.t, d.unattended("stellar compose --env-file missing.env up -d"), 2, "missing.env")
	for _, script := range []string{withFlags + "exec -T web env", "cat second.env | stellar compose --env-file /dev/stdin run --rm -T web env"} {
		if r := d.unattended(script); !strings.Contains(r.stdout, "PATH=") || strings.Contains(r.stdout, "PASSWORD") {
			b.t.Errorf("%s: want an environment without the password, got %v", script, r)
		}
	}
}

// interruptUp sends SIGINT to an `up` that has started one service and is creating the second.
func (d *composeDir) interruptUp(group bool, args []string) {
	d.t.Helper()
	fifo := filepath.Join(d.path, "profile") // nerdctl waits for it
	if err := syscall.Mkfifo(fifo, 0o600); err != nil {
		d.t.Fatal(err)
	}
	d.write("compose.yaml", composeServer+"services: {a: {<<: *server}, b: {<<: *server, depends_on: [a], security_opt: ['seccomp="+fifo+"']}}\n")
	cmd := d.composeCommand(args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		d.t.Fatal(err)
	}
	var profile *os.File
	d.eventually("nerdctl reads the profile", func() (err error) {
		profile, err = os.OpenFile(fifo, os.O_WRONLY|syscall.O_NONBLOCK, 0)
		return err
	})
	target := cmd.Process.Pid
	if group {
		target = -target
	}
	if err := syscall.Kill(target, syscall.SIGINT); err != nil {
		d.t.Fatal(err)
	}
	// `nerdctl run` outlives `nerdctl compose`, and creates its container afterwards.
	d.eventually("nerdctl compose ends", func() error {
		lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", cmd.Process.Pid)) // the pattern is valid
		for _, list := range lists {
			if children, err := os.ReadFile(list); err == nil && len(children) > 0 {
				return fmt.Errorf("stellar has the children %s", children)
			}
		}
		return nil
	})
	_, err := profile.WriteString(`{"defaultAction": "SCMP_ACT_ALLOW"}`)
	if err := errors.Join(err, profile.Close()); err != nil {
		d.t.Errorf("the signal has ended `nerdctl run`: %v", err)
	}
	if err := cmd.Wait(); fmt.Sprint(err) != "signal: interrupt" {
		d.t.Errorf("an interrupted up ends with %v", err)
	}
}
