package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/engine/compose"
	"stellar.io/stellar/internal/engine/docker"
	"stellar.io/stellar/internal/engine/nerdctl"
	"stellar.io/stellar/internal/service/catalog"
)

func (a *app) composeCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "compose [FLAG…] COMMAND [ARG…]", Short: "Run a compose project on Stellar networks",
		Long: "Runs `docker compose` or `nerdctl compose`, with its commands and flags, and creates a\n" +
			"Stellar network for each network in the file. The file is not modified. A new project uses\n" +
			"nerdctl if that is installed, and else Docker.\n\n" +
			"With Docker, `up` connects the networks that exist, which restarts nothing. A new network gets\n" +
			"Stellar's addresses, unless a firewall rule names Docker's. With nerdctl, the first `up`\n" +
			"recreates the containers. Later, `up` restarts a container if its service or network has changed.\n\n" +
			"Each machine remembers the services that you have named there. Once a project is on several\n" +
			"machines, a command without names acts on this machine's services. Stellar adds these flags:\n\n" +
			compose.OwnFlagsHelp + "\n" + nerdctl.FlagsHelp + "\n" + docker.OverrideHelp,
		Example: "  stellar compose up -d\n" +
			"  stellar compose up -d db          # on one machine\n" +
			"  stellar compose up -d --join web  # on another\n" +
			"  stellar compose --yes up -d       # in a script\n" +
			"  stellar compose down",
		DisableFlagParsing: true,
	}
	return a.attach(cmd, noTimeout, func(ctx context.Context, args []string, _, _ io.Writer) error {
		if len(a.args) == 0 || a.args[0] != "compose" {
			return api.Errorf(api.CodeInvalid, "`stellar compose` takes no flags before `compose`").WithHint("put the flags after `compose`; set STELLAR_ADDRESS to select the agent")
		}
		env, installed := a.engineEnv(), engine.Find()
		withDocker, err := docker.NewCompose(env, installed[engine.Docker], args)
		if err != nil {
			return err
		}
		choice := compose.Choice{Env: env, Installed: installed, ProjectName: withDocker.ProjectName, Engines: map[engine.Name]compose.Engine{
			engine.Docker: withDocker, engine.Nerdctl: nerdctl.NewCompose(env, installed[engine.Nerdctl], args),
		}}
		if line := choice.Line(); line.Verb == "" || line.Verb == compose.OverrideVerb && line.Switch("help") {
			return cmd.Help()
		}
		a.yes, a.composeLine = choice.Line().Yes(), choice.Line()
		name, err := choice.Choose(ctx)
		if err != nil {
			return err
		}
		return choice.Engines[name].Run(ctx)
	})
}

// composeArgsWithYes returns the command line of `stellar compose` with Stellar's --yes, which precedes the verb. It drops
// a --yes after the verb. The user has probably meant Stellar's flag, and Docker's `up --yes` agrees to delete volumes.
func composeArgsWithYes(args []string, line *compose.Line) []string {
	end := len(args)
	if line.Verb == "run" { // The service and the container's command stay as typed.
		end -= len(line.Args)
	}
	flags := slices.DeleteFunc(slices.Clone(args[1:end]), func(arg string) bool { return arg == "--yes" || arg == "-y" })
	return slices.Concat([]string{"compose", "--yes"}, flags, args[end:])
}

// engineEnv returns the streams and callbacks that the Docker and nerdctl packages need from the CLI.
func (a *app) engineEnv() *engine.Env {
	return &engine.Env{
		Stdin: a.stdin, Stdout: a.stdout, Stderr: a.stderr, Terminal: isTerminal(a.stdin) && isTerminal(a.stdout), Getenv: a.getenv,
		Say:  func(format string, args ...any) { a.progress().Println(printable(fmt.Sprintf(format, args...))) },
		Warn: a.warn, Dial: a.dial, Connect: func(ctx context.Context) (*client.Client, error) { return a.connect(ctx, stageNode) },
		Confirm: a.confirm,
		DataDir: func() string {
			cfg, _ := config.Load(config.Source{Getenv: a.getenv}) // If the file is invalid, the agent reports the error.
			return cmp.Or(cfg.DataDir, config.DefaultConfig().DataDir)
		},
		Progress:         a.progress(),
		DiscoverySockets: a.discoverySocketsOnDisk,
	}
}

// discoverySocketsOnDisk implements engine.Env.DiscoverySockets. It assumes that the agent's socket is in the run directory.
func (a *app) discoverySocketsOnDisk() []string {
	address, addressErr := a.agentAddress()
	socket, socketErr := api.SocketPath(address)
	if addressErr != nil || socketErr != nil {
		return nil
	}
	paths, _ := catalog.SocketPaths(filepath.Dir(socket)) // After an error, the caller warns that the sockets are unknown.
	return paths
}
