package integration

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/wait"
)

// A differential test takes the same steps under plain `docker compose` and under `stellar compose` with
// nerdctl, on a machine of its own each. It compares the exit code of each command and what that has done to the
// containers. What programs answer is written into the steps, and Docker's side proves it right.

// differencesHeading precedes the manual's table of differences.
const differencesHeading = "## With nerdctl"

// secretValue is the value of a variable that no output may show.
const secretValue = "hunter2-s3cret"

// engineSide is a project under one of the two engines, on the machine 192.0.2.1.
type engineSide struct {
	*composeDir
	t *testing.T

	containers map[string]containerState // by name, as of the last command
	transcript []string
	excepted   []string // containers whose next change is a listed difference
}

type containerState struct{ id, pid, status string }

// differential runs the steps on both sides, in a project called p.
func differential(t *testing.T, file string, images []testx.Image, steps func(*engineSide)) {
	t.Helper()
	transcripts := make([][]string, 2)
	t.Run("sides", func(t *testing.T) {
		for i, name := range []string{"docker", "stellar"} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				s := newEngineSide(t, name == "docker", file)
				s.load(images...)
				defer func() {
					transcripts[i] = s.transcript
					if t.Failed() {
						t.Logf("commands:\n%s\nlogs: %v", strings.Join(s.transcript, "\n"), s.run("", "logs", "--tail", "10"))
					}
				}()
				steps(s)
			})
		}
	})
	if diff := cmp.Diff(transcripts[0], transcripts[1]); diff != "" {
		t.Errorf("differences that docs/compose.md does not list (-docker +stellar):\n%s", diff)
	}
}

func newEngineSide(t *testing.T, docker bool, file string) *engineSide {
	o := nodeOptions{nerdctl: true}
	if docker {
		o = nodeOptions{docker: debianDocker}
	}
	s := &engineSide{t: t, composeDir: newLab(t).newNode(o).atPublic(1).project("p", file)}
	if !docker {
		s.startAgent("--init")
		s.awaitReady()
	}
	s.env = append(s.env, "SECRET="+secretValue)
	return s
}

// load gives the engine images, in place of those with their names.
func (s *engineSide) load(images ...testx.Image) {
	s.t.Helper()
	for _, img := range images {
		if s.daemon != nil {
			s.daemon.load(img)
		} else if err := s.containerd.Import("default", img); err != nil {
			s.t.Fatal(err)
		}
	}
}

// run runs a command of compose without a terminal, and records nothing.
func (s *engineSide) run(stdin string, args ...string) composeResult {
	cmd := s.composeCommand(args...)
	if s.daemon != nil {
		cmd = s.command(s.path, "docker", append([]string{"compose"}, args...)...)
	}
	cmd.Stdin = strings.NewReader(stdin)
	r := s.output(cmd)
	if strings.Contains(r.stdout+r.stderr, secretValue) {
		s.t.Errorf("compose %s shows the value of a variable: %v", strings.Join(args, " "), r)
	}
	return r
}

// do runs a command of compose, and records its exit code and its effect. The command is split at spaces.
func (s *engineSide) do(command string, more ...string) composeResult {
	return s.feed("", command, more...)
}

// feed is do with an input.
func (s *engineSide) feed(stdin, command string, more ...string) composeResult {
	r := s.run(stdin, append(strings.Fields(command), more...)...)
	s.transcript = append(s.transcript, fmt.Sprintf("%s: exit %d, orphans %t; %q", command, r.code, strings.Contains(r.stderr, "orphan"), s.changes()))
	if r.code != 0 {
		s.t.Logf("%s: exit code %d\n%s", command, r.code, r.stderr)
	}
	return r
}

// must is do for a command that succeeds under Docker.
func (s *engineSide) must(command string, more ...string) composeResult {
	s.t.Helper()
	r := s.do(command, more...)
	if r.code != 0 {
		s.t.Fatalf("compose %s fails", command)
	}
	return r
}

var oneOffID = regexp.MustCompile(`-run-[0-9a-f]+$`)

// changes says what has happened to the containers since its last call.
func (s *engineSide) changes() (list []string) {
	now := map[string]containerState{}
	if ids := strings.Fields(s.nerd("ps", "-aq", "--filter", "label=com.docker.compose.project=p")); len(ids) > 0 {
		const format = "{{.Name}} {{.ID}} {{.State.Pid}} {{.State.Status}}"
		for line := range strings.Lines(s.nerd(append([]string{"container", "inspect", "-f", format}, ids...)...)) {
			f := append(strings.Fields(line), "created") // nerdctl has no status without a task
			now[oneOffID.ReplaceAllString(strings.TrimPrefix(f[0], "/"), "-run")] = containerState{f[1], f[2], f[3]}
		}
	}
	all := maps.Clone(now)
	maps.Copy(all, s.containers)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		switch was, is := s.containers[name], now[name]; {
		case slices.Contains(s.excepted, name):
		case is.id == "":
			list = append(list, name+" removed")
		case was.id != is.id:
			list = append(list, name+" new and "+is.status)
		case was.status != is.status:
			list = append(list, name+" "+is.status)
		case was.pid != is.pid && is.status == "running":
			list = append(list, name+" restarted")
		}
	}
	s.containers, s.excepted = now, nil
	return list
}

// sh returns what a script prints in a container.
func (s *engineSide) sh(container, script string) string {
	return strings.TrimSpace(s.output(s.command("/", s.engineClient(), "exec", container, "sh", "-c", script)).stdout)
}

// get returns the page at a port of the machine, "" for none.
func (s *engineSide) get(portAndPath string) string {
	out, _ := s.lab.lan.Outside.Output("timeout", "3", "busybox", "wget", "-qO-", "http://192.0.2.1:"+portAndPath) // the caller compares the text
	if strings.HasPrefix(out, "wget:") {
		return ""
	}
	return strings.TrimSpace(out)
}

// sees waits until an observation is what it is under Docker.
func (s *engineSide) sees(what, want string, observe func() string) {
	s.t.Helper()
	if err := wait.Poll(func() error {
		if got := observe(); got != want {
			return fmt.Errorf("got %q, want %q", got, want)
		}
		return nil
	}); err != nil {
		s.t.Fatalf("%s: %v", what, err)
	}
}

// answers is sees for a script in a container.
func (s *engineSide) answers(container, script, want string) {
	s.t.Helper()
	s.sees(container+": "+script, want, func() string { return s.sh(container, script) })
}

// shows is sees for a page at a published port.
func (s *engineSide) shows(portAndPath, want string) {
	s.t.Helper()
	s.sees("port "+portAndPath, want, func() string { return s.get(portAndPath) })
}

// is compares something that will not change any more.
func (s *engineSide) is(what, got, want string) {
	s.t.Helper()
	if got != want {
		s.t.Errorf("%s: got %q, want %q", what, got, want)
	}
}

// listed returns the side's own of two expected values. The table of differences must have a row that begins with row.
func (s *engineSide) listed(row, docker, stellar string) string {
	s.t.Helper()
	wantListed(s.t, "docs/compose.md", differencesHeading, row)
	if s.daemon != nil {
		return docker
	}
	return stellar
}

// wantListed checks that the table under a heading of a manual page has a row that begins with row.
func wantListed(t *testing.T, page, heading, row string) {
	t.Helper()
	manual, err := os.ReadFile("../" + page)
	_, table, _ := strings.Cut(string(manual), heading)
	table, _, _ = strings.Cut(table, "\n#")
	if err != nil || !strings.Contains(table, "\n| "+row) {
		t.Errorf("%s lists no difference %q: %v", page, row, err)
	}
}

// except leaves containers out of the comparison of the next command, by a row of the table of differences.
func (s *engineSide) except(row string, containers ...string) {
	s.t.Helper()
	s.listed(row, "", "")
	s.excepted = containers
}

// edit replaces a text in the compose file.
func (s *engineSide) edit(old, replacement string) {
	s.t.Helper()
	text, err := os.ReadFile(s.path + "/compose.yaml")
	if err != nil || !strings.Contains(string(text), old) {
		s.t.Fatalf("the file has no %q: %v", old, err)
	}
	s.write("compose.yaml", strings.Replace(string(text), old, replacement, 1))
}

// crash kills a container's program, and waits until its restart policy has brought it back.
func (s *engineSide) crash(container string) {
	s.t.Helper()
	pid := func() string {
		return strings.TrimSpace(s.nerd("inspect", "-f", "{{if .State.Running}}{{.State.Pid}}{{end}}", container))
	}
	old := pid()
	if r := s.output(s.command("/", "kill", "-9", old)); r.code != 0 {
		s.t.Fatal(r)
	}
	s.sees(container+" runs again", "true", func() string { now := pid(); return fmt.Sprint(now != "" && now != old) })
	s.changes()
}

// reboot is a power failure and a start.
func (s *engineSide) reboot() {
	s.t.Helper()
	if s.daemon == nil {
		s.powerOff()
		s.powerOn()
		return
	}
	s.powerOff()
	s.wire()
	if err := s.containerd.Start(); err != nil {
		s.t.Fatal(err)
	}
	s.daemon.start(s.node)
}

// withFile returns the image with one more file.
func withFile(img testx.Image, path, text string) testx.Image {
	img.Files = append(slices.Clone(img.Files), testx.File{Path: path, Mode: 0o755, Data: []byte(text)})
	return img
}

// appImage serves its version at port 80, and ends at SIGTERM.
func appImage(t *testing.T, version string) testx.Image {
	img := withFile(testx.MustBusybox(t).WithLabels("docker.io/library/app:latest", nil), "www/index.html", version)
	img.Args = []string{"sh", "-c", "trap 'exit 0' TERM; [ -z \"$WHO\" ] || echo $WHO >/www/index.html; httpd -f -h /www & wait"}
	return img
}
