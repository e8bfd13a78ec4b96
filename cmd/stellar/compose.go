package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/runtime/compose"
)

const (
	composeOwnFlags = "      --join      up, create, run: join a project that runs on another machine\n" +
		"      --engine    docker or nerdctl (default: $STELLAR_ENGINE, or the one that has the project)\n"
	composeNerdctlFlags = "With nerdctl it adds flags of Docker: --no-deps, --no-start, --exit-code-from, -t, -V, --wait and\n" +
		"--wait-timeout to up; -p, -P, -T and --use-aliases to run; -t to down. It needs nerdctl 2.2 or later.\n"
)

func (a *app) composeCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "compose [FLAG…] COMMAND [ARG…]", Short: "Run a compose project on Stellar networks",
		Long: "Runs `docker compose` or `nerdctl compose`, with all of its commands and flags, and creates a\n" +
			"Stellar network for each network in the file. The file is not modified. A new project uses\n" +
			"nerdctl if that is installed, and else Docker. Stellar adds these flags:\n\n" +
			composeOwnFlags + "\n" + composeNerdctlFlags + "\n" + composeOverrideHelp,
		Example: "  stellar compose up -d\n" +
			"  stellar compose up -d db                    # on one machine\n" +
			"  stellar compose up -d --join --no-deps web  # on another\n" +
			"  stellar compose down",
		DisableFlagParsing: true,
	}
	return a.attach(cmd, noTimeout, func(ctx context.Context, args []string, stdout, _ io.Writer) error {
		if len(a.args) == 0 || a.args[0] != "compose" {
			return api.Errorf(api.CodeInvalid, "`stellar compose` takes no flags before `compose`").WithHint("put the flags after `compose`; set STELLAR_ADDRESS to select the agent")
		}
		call, err := a.newComposeCall(args)
		if err != nil {
			return err
		}
		if call.verb() == "" || call.verb() == compose.OverrideVerb && call.docker.line.Switch("help") {
			return cmd.Help()
		}
		switch engine, err := call.engine(ctx); {
		case err != nil:
			return err
		case engine == compose.Docker:
			return call.docker.run(ctx, stdout)
		}
		return call.nerdctl.run(ctx, args, stdout)
	})
}

func projectFilter(project string) string { return "label=" + projectLabel + "=" + project }

const projectLabel = "com.docker.compose.project"

// engineOutput runs a command of Docker or nerdctl, and returns its output. The error has its message.
func engineOutput(ctx context.Context, cmd *exec.Cmd, name string) (string, error) {
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%w: %s", err, bytes.TrimSpace(exit.Stderr))
	}
	if err != nil {
		return "", fmt.Errorf("%s: %w", name, errors.Join(ctx.Err(), err))
	}
	return string(out), nil
}

// rereadable returns a copy of standard input or of a pipe, which the engine has to read several
// times, and any other path as it is. A second call for the same path returns the same copy.
func (a *app) rereadable(path string) (string, error) {
	if copied, ok := a.copies[path]; ok {
		return copied, nil
	}
	var text []byte
	info, err := os.Stat(path)
	switch {
	case path == "-":
		text, err = io.ReadAll(a.stdin)
	case err == nil && (info.Mode()&(os.ModeNamedPipe|os.ModeCharDevice) != 0 || path == "/dev/stdin"):
		text, err = os.ReadFile(path)
	default:
		return path, nil
	}
	if err != nil {
		return "", fmt.Errorf("read %s: %w", path, err)
	}
	copied, err := memoryFile(text)
	if a.copies == nil {
		a.copies = map[string]string{}
	}
	a.copies[path] = copied
	return copied, err
}

// memoryFiles is the directory of what memoryFile returns.
const memoryFiles = "/proc/self/fd/"

// memoryFile returns a path at which this process and its descendants can read text. Nothing is
// left on disk, however they end.
func memoryFile(text []byte) (string, error) {
	fd, err := unix.MemfdCreate("stellar-compose", 0) // inherited, and open until the process ends
	if err != nil {
		return "", fmt.Errorf("create a file in memory: %w", err)
	}
	path := fmt.Sprint(memoryFiles, fd)
	return path, os.WriteFile(path, text, 0o600)
}
