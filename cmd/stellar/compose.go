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
			compose.OwnFlagsHelp + "\n" +
			nerdctl.FlagsHelp + "\n" +
			docker.OverrideHelp + "\n\n" +
			"The override file gives each service of another machine the profile elsewhere-SERVICE, so it\n" +
			"is right only for this machine. `up` repairs it. Stellar never overwrites a file that you\n" +
			"wrote: beside your own override file, use `override -o compose.stellar.yaml`, and list all\n" +
			"three files in COMPOSE_FILE in .env.\n\n" +
			"Profiles can place the services instead of names, which suits a project in git. Give each\n" +
			"service a profile, and enable one on each machine with COMPOSE_PROFILES in .env. A service\n" +
			"without a profile runs on every machine, and a dependency in another profile needs\n" +
			"`required: false`. Type `stellar docker connect PROJECT_default` on the first machine, and the\n" +
			"same with --join on the others. Plain `docker compose up -d` then starts each machine's\n" +
			"services. To move a service, change its profile, and type `stellar compose down SERVICE` on\n" +
			"its old machine. Remembered names take precedence over profiles.\n\n" +
			"`up` and `run` wait for dependencies on other machines, and exit with 1 if one has failed;\n" +
			"--no-deps skips that. A service's last run satisfies service_completed_successfully, even if\n" +
			"it used the old image. `down` keeps a network whose exit, grants or other settings you have\n" +
			"changed. `down SERVICE` also removes the services that share its network by network_mode.\n\n" +
			"A project that changes its engine starts with empty volumes. To go back to plain nerdctl, copy\n" +
			"the data out of anonymous volumes, and type `stellar compose down`. Then install the CNI\n" +
			"plugins and iptables, create the external networks with nerdctl, enable profiles with\n" +
			"--profile, write `network_mode: container:NAME` for `service:NAME`, and move ports from the\n" +
			"label stellar.io/publish to `ports`.\n\n" +
			"Commands that Docker Compose 5.8 or nerdctl 2.4 lack are refused. A compose file or an env\n" +
			"file has at most 16 MiB; with nerdctl, the env files have at most 1 MiB together. Top-level\n" +
			"jobs need Docker Compose 5.6. With nerdctl, a network with a subnet under ipam belongs to one\n" +
			"machine, and with containerd 1.6 the only restart policy is always.",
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
