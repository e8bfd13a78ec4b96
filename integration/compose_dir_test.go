package integration

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/testx"
)

// composeServer is the start of a compose file. A service with `<<: *server` answers at port 80
// with its variable WHO, or else with its host name.
const composeServer = `x-server: &server
  image: ` + testx.BusyboxName + `
  pull_policy: never
  stop_signal: SIGKILL
  command: [sh, -c, 'echo $${WHO:-$$(hostname)} >/tmp/index.html; exec httpd -f -h /tmp']
`

// composeDir is the directory of a compose project on one node.
type composeDir struct {
	*node
	path string
}

// project writes compose.yaml into a new directory with the project's name.
func (b *node) project(name, file string) *composeDir {
	b.t.Helper()
	d := &composeDir{b, filepath.Join(b.t.TempDir(), name)}
	d.write("compose.yaml", file)
	return d
}

func (d *composeDir) write(name, text string) {
	d.t.Helper()
	path := filepath.Join(d.path, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
		d.t.Fatal(err)
	}
}

// composeCommand prepares `stellar compose --yes`, as a script runs it.
func (d *composeDir) composeCommand(args ...string) *exec.Cmd {
	return d.command(d.path, binary, append([]string{"compose", "--yes"}, args...)...)
}

// try runs `stellar compose` in the directory.
func (d *composeDir) try(args ...string) composeResult { return d.output(d.composeCommand(args...)) }

// compose is try for what must succeed.
func (d *composeDir) compose(args ...string) composeResult {
	d.t.Helper()
	r := d.try(args...)
	if r.code != 0 {
		d.t.Fatalf("stellar compose %s: %v\n%s", strings.Join(args, " "), r, d.tail())
	}
	return r
}

// projectNetworks returns the names of the networks that belong to a project, sorted.
func (b *node) projectNetworks(project string) (names []string) {
	b.t.Helper()
	err := b.ask(func(ctx context.Context, c *client.Client) error {
		networks, _, err := c.Networks(ctx)
		for _, n := range networks {
			if n.Project == project {
				names = append(names, n.Name)
			}
		}
		return err
	})
	if err != nil {
		b.t.Fatal(err)
	}
	slices.Sort(names)
	return names
}

// typed runs a shell command line in the project's directory, with stellar in the PATH.
func (d *composeDir) typed(line string) composeResult {
	return d.outputAgreeing(d.command(d.path, "sh", "-ec", `PATH=$0:$PATH; `+line, filepath.Dir(binary)))
}

// wantOutput checks a command's exit code, and that it has printed each text.
func wantOutput(t testing.TB, r composeResult, code int, texts ...string) {
	t.Helper()
	matches := r.code == code
	for _, text := range texts {
		matches = matches && strings.Contains(r.stdout+r.stderr, text)
	}
	if !matches {
		t.Fatalf("want exit code %d and %q, got %v", code, texts, r)
	}
}

// with runs a program in the project's directory, with env added to its environment.
func (d *composeDir) with(env []string, program string, args ...string) composeResult {
	cmd := d.command(d.path, program, args...)
	cmd.Env = append(cmd.Env, env...)
	return d.outputAgreeing(cmd)
}
