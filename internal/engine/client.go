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

// Client runs commands that both Docker and nerdctl support. Its elements are the program's path and its global flags.
type Client []string

var errNoContainer = errors.New("no such container")

// Output runs an engine command and returns its standard output, even after an error. The command gets its own process
// group, so that Ctrl-C does not interrupt it.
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

// PassOn takes an error from Client.Output, prints the engine's error message, and returns the engine's ExitStatus.
func PassOn(err error, stderr io.Writer) error {
	exit, ok := errors.AsType[*exec.ExitError](err)
	if !ok {
		return err
	}
	_, _ = stderr.Write(exit.Stderr) // The exit status still reports the failure.
	return ExitStatusOf(exit.ProcessState)
}

// Running returns the IDs of the running containers that have Stellar's strict label and match the given `ps` filter.
func (n Client) Running(ctx context.Context, filter string) ([]string, error) {
	out, err := n.Output(ctx, "ps", "--quiet", "--no-trunc", "--filter", filter, "--filter", "label="+labels.Strict+"=true")
	return strings.Fields(string(out)), err
}

// Container holds the fields of `container inspect` output that Stellar uses.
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

// HasProcess reports whether the container has a task, including a task that is paused or not yet started.
func (c Container) HasProcess() bool {
	isCreated := c.State.Pid != 0 && c.State.FinishedAt == ""
	return c.State.Running || c.State.Paused || isCreated
}

// Started returns the container's start time, or the zero time if the engine does not report it.
func (c Container) Started() time.Time {
	started, _ := time.Parse(time.RFC3339Nano, c.State.StartedAt) // zero after an error
	return started
}

// Inspect returns the details of the given containers, and skips any that do not exist.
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
	for _, id := range ids { // Inspect them one by one, because nerdctl prints nothing if any is missing.
		one, err := n.Inspect(ctx, id)
		if err != nil {
			return nil, err
		}
		list = append(list, one...)
	}
	return list, nil
}

// Image holds the fields of `image inspect` output that Stellar uses.
type Image struct {
	ID     string
	Config struct{ Volumes map[string]struct{} }
}

// Image inspects an image. It returns the zero Image if that fails, for example because the image is for another platform.
func (n Client) Image(ctx context.Context, name string) Image {
	var list []Image
	out, err := n.Output(ctx, "image", "inspect", "--", name)
	if err != nil || json.Unmarshal(out, &list) != nil || len(list) == 0 {
		return Image{}
	}
	return list[0]
}

// logLine matches the log format that the engines use when standard error is not a terminal.
var logLine = regexp.MustCompile(`^time="[^"]*" level=(\w+) msg=("(?:[^"\\]|\\.)*"|\S*)(.*)`)

// ParseLog splits an engine's log line into its level and message. Any other line is returned unchanged, with an empty level.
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
