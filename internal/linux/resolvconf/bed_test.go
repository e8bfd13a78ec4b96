package resolvconf

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/testx/need"
)

// envRoot makes the test's program a container's init with that folder as its root.
const envRoot = "STELLAR_TEST_ROOT"

func TestMain(m *testing.M) {
	if dir := os.Getenv(envRoot); dir != "" {
		if err := contained(dir); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// contained changes to the root as runtimes do, once it is told to, and then reads the files
// that it is asked for.
func contained(dir string) error {
	in, out := bufio.NewScanner(os.Stdin), json.NewEncoder(os.Stdout)
	if !in.Scan() {
		return in.Err()
	}
	err := errors.Join(
		unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""),
		unix.Mount(dir, dir, "", unix.MS_BIND|unix.MS_REC, ""),
		os.Chdir(dir),
		unix.PivotRoot(".", "."),
		unix.Unmount(".", unix.MNT_DETACH),
		os.Chdir("/"),
	)
	if os.Getenv("READONLY") != "" {
		err = errors.Join(err, unix.Mount("", "/", "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY, ""))
	}
	if over := os.Getenv("MOUNTED"); over != "" { // a file of the root's, over another
		err = errors.Join(err, unix.Mount("/theirs", over, "", unix.MS_BIND, ""))
	}
	if err != nil {
		return err
	}
	if err := out.Encode("ready"); err != nil {
		return err
	}
	for in.Scan() {
		text, err := os.ReadFile(in.Text())
		if err != nil {
			text = []byte("error: " + err.Error())
		}
		if err := out.Encode(string(text)); err != nil {
			return err
		}
	}
	return in.Err()
}

// process is such an init.
type process struct {
	t   testing.TB
	pid int
	in  io.WriteCloser
	out *json.Decoder
}

func start(t testing.TB, dir string, users bool, env ...string) *process {
	t.Helper()
	need.Root(t)
	cmd := exec.Command("/proc/self/exe")
	cmd.Env = append(os.Environ(), append(env, envRoot+"="+dir, "GORACE=atexit_sleep_ms=0")...)
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWNS}
	if users {
		cmd.SysProcAttr.Cloneflags |= unix.CLONE_NEWUSER
		all := []syscall.SysProcIDMap{{ContainerID: 0, HostID: 100000, Size: 65536}}
		cmd.SysProcAttr.UidMappings, cmd.SysProcAttr.GidMappings = all, all
		cmd.SysProcAttr.Credential = &syscall.Credential{}
	}
	in, err1 := cmd.StdinPipe()
	out, err2 := cmd.StdoutPipe()
	if err := errors.Join(err1, err2, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		in.Close()
		_ = cmd.Wait()
	})
	return &process{t: t, pid: cmd.Process.Pid, in: in, out: json.NewDecoder(out)}
}

func (p *process) ask(line string) (answer string) {
	p.t.Helper()
	if _, err := fmt.Fprintln(p.in, line); err != nil {
		p.t.Fatal(err)
	}
	if err := p.out.Decode(&answer); err != nil {
		p.t.Fatal(err)
	}
	return answer
}

// enter has the init change to its root.
func (p *process) enter() { p.ask("go") }

// mounter is one that runs.
var mounter = sync.OnceValue(func() *Mounter {
	m := New()
	go m.Run(context.Background())
	return m
})

// folder makes a container's root: names ending in "/" are directories, texts beginning with "->"
// links.
func folder(t testing.TB, files map[string]string) string {
	t.Helper()
	dir, err := os.MkdirTemp("/tmp", "stellar-root-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		var err error
		switch {
		case name[len(name)-1] == '/':
			err = os.MkdirAll(path, 0o755)
		case len(text) > 2 && text[:2] == "->":
			err = os.Symlink(text[2:], path)
		default:
			err = os.WriteFile(path, []byte(text), 0o644)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// tree is all that a folder has, with sizes and times.
func tree(t *testing.T, dir string) (out string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		text := ""
		if d.Type().IsRegular() {
			b, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			text = string(b)
		}
		out += fmt.Sprintf("%s %s %s %q\n", path, info.Mode(), info.ModTime().Format(time.RFC3339Nano), text)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return out
}
