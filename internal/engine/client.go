package engine

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"stellar.io/stellar/agent/labels"
)

// Client is the path of an engine, followed by its global flags. It uses commands that both engines have.
type Client []string

var errNoContainer = errors.New("no such container")

// Output runs a command of the engine, where Ctrl-C does not reach it. After an error, too, it returns the output.
func (n Client) Output(ctx context.Context, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, n[0], slices.Concat(n[1:], args)...)
	var stderr bytes.Buffer
	cmd.Stderr, cmd.SysProcAttr, cmd.WaitDelay = &stderr, &syscall.SysProcAttr{Setpgid: true}, time.Second
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		exit.Stderr = stderr.Bytes()
	}
	switch text := strings.TrimSpace(stderr.String()); {
	case err == nil || errors.Is(err, exec.ErrWaitDelay):
		return out, nil
	case ctx.Err() != nil:
		return out, ctx.Err()
	case strings.Contains(strings.ToLower(text), errNoContainer.Error()): // nerdctl has one exit code for all errors
		return out, errNoContainer
	default:
		return out, fmt.Errorf("%s %s: %w: %s", filepath.Base(n[0]), args[0], err, plainLog(text))
	}
}

// PassOn writes the engine's own message for an error of Output, and returns its exit status.
func PassOn(err error, stderr io.Writer) error {
	exit, ok := errors.AsType[*exec.ExitError](err)
	if !ok {
		return err
	}
	_, _ = stderr.Write(exit.Stderr) // the exit status follows
	return ExitStatusOf(exit.ProcessState)
}

// Running returns the IDs of the running strict containers that pass a filter of `nerdctl ps`.
func (n Client) Running(ctx context.Context, filter string) ([]string, error) {
	out, err := n.Output(ctx, "ps", "--quiet", "--no-trunc", "--filter", filter, "--filter", "label="+labels.Strict+"=true")
	return strings.Fields(string(out)), err
}

// Container is a part of the output of `nerdctl container inspect`.
type Container struct {
	ID, Name string
	Created  time.Time
	State    struct {
		Running, Paused       bool
		Pid, ExitCode         int
		StartedAt, FinishedAt string
	}
	Config struct{ Labels map[string]string }
	Mounts []struct{ Type, Name, Destination string }
}

// HasProcess is also true for a task that is created and not yet started.
func (c Container) HasProcess() bool {
	return c.State.Running || c.State.Paused || c.State.Pid != 0 && c.State.FinishedAt == ""
}

// Started is zero if nerdctl does not tell.
func (c Container) Started() time.Time {
	started, _ := time.Parse(time.RFC3339Nano, c.State.StartedAt) // zero after an error
	return started
}

// Inspect describes those of the containers that exist.
func (n Client) Inspect(ctx context.Context, ids ...string) ([]Container, error) {
	if len(ids) == 0 {
		return nil, nil
	}
	var list []Container
	out, err := n.Output(ctx, append([]string{"container", "inspect"}, ids...)...)
	switch {
	case err == nil:
		err = json.Unmarshal(out, &list)
		return list, err
	case !errors.Is(err, errNoContainer):
		return nil, err
	case len(ids) == 1:
		return nil, nil
	}
	for _, id := range ids { // nerdctl prints nothing if one is missing
		one, err := n.Inspect(ctx, id)
		if err != nil {
			return nil, err
		}
		list = append(list, one...)
	}
	return list, nil
}

// Image is a part of the output of `nerdctl image inspect`.
type Image struct {
	ID     string
	Config struct{ Volumes map[string]struct{} }
}

// Image returns the zero Image for one that nerdctl cannot inspect, such as one for another platform.
func (n Client) Image(ctx context.Context, name string) Image {
	var list []Image
	out, err := n.Output(ctx, "image", "inspect", "--", name)
	if err != nil || json.Unmarshal(out, &list) != nil || len(list) == 0 {
		return Image{}
	}
	return list[0]
}

// logLine is what an engine logs to anything but a terminal.
var logLine = regexp.MustCompile(`^time="[^"]*" level=(\w+) msg=("(?:[^"\\]|\\.)*"|\S*)(.*)`)

// ParseLog returns no level for a line that is not of the log.
func ParseLog(line string) (level, message string) {
	m := logLine.FindStringSubmatch(line)
	if m == nil {
		return "", line
	}
	if text, err := strconv.Unquote(m[2]); err == nil {
		m[2] = text
	}
	return m[1], m[2] + m[3]
}

// plainLog returns the messages of a log, without times and levels.
func plainLog(text string) string {
	lines := strings.Split(text, "\n")
	for i := range lines {
		_, lines[i] = ParseLog(lines[i])
	}
	return strings.Join(lines, "\n")
}
