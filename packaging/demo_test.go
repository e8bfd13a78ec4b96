//go:build release

package packaging

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
)

// demo runs demo.sh with a directory and namespaces of its own.
type demo struct {
	t   *testing.T
	dir string
	env []string
}

// makeBuild builds the programs in the checkout, where demo.sh looks for them.
var makeBuild = sync.OnceValues(func() (string, error) { return run("..", nil, "make", "build") })

// newDemo returns a demo that is not started yet. The test ends with down, and checks that it leaves nothing.
func newDemo(t *testing.T) *demo {
	t.Helper()
	testx.NeedContainerd(t, testx.V1)
	need.Programs(t, "make")
	must(t, makeBuild)
	parent, err := os.MkdirTemp("/var/tmp", "stellar-demo-test-") // containerd's root cannot be a tmpfs
	if err != nil {
		t.Fatal(err)
	}
	name := filepath.Base(parent)
	d := &demo{t: t, dir: filepath.Join(parent, "d")}
	d.env = append(os.Environ(), "STELLAR_DEMO_DIR="+d.dir, "STELLAR_DEMO_PREFIX="+name, "STELLAR_DEMO_MODE=",
		"http_proxy=http://127.0.0.1:9") // as behind a proxy; nothing listens there in the demo's namespaces
	t.Cleanup(func() {
		d.run("", "down")
		if err := os.Remove(parent); err != nil {
			t.Errorf("files are left: %v", err)
		}
		for _, pattern := range []string{"/run/netns/" + name + "*", "/sys/fs/cgroup/*" + name + "*", "/sys/fs/cgroup/*/*" + name + "*"} {
			if left, _ := filepath.Glob(pattern); len(left) > 0 { // the pattern is valid
				t.Errorf("left: %s", left)
			}
		}
		wait.Until(t, "the demo's processes have ended", d.noProcesses)
	})
	return d
}

func (d *demo) try(input string, args ...string) (string, error) {
	cmd := exec.Command("./demo.sh", args...)
	cmd.Env, cmd.Stdin = d.env, strings.NewReader(input)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (d *demo) run(input string, args ...string) string {
	d.t.Helper()
	out, err := d.try(input, args...)
	if err != nil {
		d.t.Fatalf("demo.sh %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

func (d *demo) noProcesses() error {
	files, _ := filepath.Glob("/proc/[0-9]*/cmdline") // the pattern is valid
	for _, file := range files {
		if cmdline, err := os.ReadFile(file); err == nil && bytes.Contains(cmdline, []byte(d.dir+"/")) {
			return fmt.Errorf("%q still runs", cmdline)
		}
	}
	return nil
}

// TestDemo: the demo shows its four features on two screens and leaves a healthy cluster, in
// which the commands that it suggests work. The second mode runs over the first one's remains.
func TestDemo(t *testing.T) {
	t.Parallel()
	d := newDemo(t)
	for _, mode := range []string{"bridge", "routed"} {
		if mode == "routed" {
			d.env = append(d.env, "STELLAR_DEMO_MODE=routed")
		}
		out := d.run("", "up")
		for _, want := range []string{
			`web# wget -qO- http://db\nhello 172\.16\.0\.\d+, this is db\n`,
			`:8080\nhello 192\.168\.77\.254, this is web\n`,
			`guest# .*\n\(no answer from db\)\n.*network allow.*\nguest# .*\nhello .*, this is db\n`,
			`kill -KILL \d+\n`,
		} {
			if !regexp.MustCompile(want).MatchString(out) {
				t.Errorf("mode %s: no %q in\n%s", mode, want, out)
			}
		}
		if m := regexp.MustCompile(`answered (\d\d+) of (\d+) pings`).FindStringSubmatch(out); m == nil || m[1] != m[2] {
			t.Errorf("mode %s: pings were lost:\n%s", mode, out)
		}
		const rows, columns = 2 * 24, 100
		if n := strings.Count(out, "\n"); n > rows || regexp.MustCompile(fmt.Sprintf(`.{%d}`, columns+1)).MatchString(out) {
			t.Errorf("mode %s: %d lines do not fit %d rows of %d columns:\n%s", mode, n, rows, columns, out)
		}

		for _, node := range []string{"a", "b", "c"} {
			if status := d.run("", "on", node, "stellar", "status"); !regexp.MustCompile(`mode +OK +` + mode).MatchString(status) {
				t.Errorf("status of %s:\n%s", node, status)
			}
		}
		suggested := regexp.MustCompile(`try:\n +(.*)\n`).FindStringSubmatch(out)
		if suggested == nil {
			t.Fatalf("the demo suggests no commands:\n%s", out)
		}
		// The shell's own exit code is always 0.
		script := strings.ReplaceAll(suggested[1], "    ", " && ") + " && echo all passed\n"
		if got := d.run(script, "on", "a"); !strings.HasSuffix(got, "this is db\nall passed\n") {
			t.Errorf("mode %s: %s%s", mode, script, got)
		}
	}
	if out, err := d.try("", "on", "nobody", "true"); err == nil || !strings.Contains(out, "no machine or running container is named nobody") {
		t.Errorf("an unknown name: %v: %s", err, out)
	}
}

// TestDemoFails: a demo whose containers do not get what it claims says so and cleans up.
func TestDemoFails(t *testing.T) {
	t.Parallel()
	d := newDemo(t)
	// In the demo's shells, this function replaces the client of the published port.
	d.env = append(d.env, "BASH_FUNC_busybox%%=() { echo wrong page; }")
	if out, err := d.try("", "up"); err == nil || !strings.Contains(out, "expected the output: hello 192.168.77.254") {
		t.Errorf("the demo accepts a wrong answer: %v\n%s", err, out)
	}
	if _, err := os.Stat(d.dir); !os.IsNotExist(err) {
		t.Errorf("the failed demo has left %s: %v", d.dir, err)
	}
}
