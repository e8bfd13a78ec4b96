package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/base/progress"
	"stellar.io/stellar/internal/engine/compose"
)

// Timeouts of commands unless --timeout is given.
const (
	callTimeout = 10 * time.Second // one question to the agent
	waitTimeout = 60 * time.Second // commands that wait for something
	noTimeout   = 0
)

// app is one invocation: its streams and the global flags.
type app struct {
	stdin          *os.File
	stdout, stderr io.Writer
	getenv         func(string) string

	address   string
	output    string
	timeout   time.Duration
	yes       bool
	noHeaders bool
	debug     bool

	// recover replaces recovery.Recover in tests.
	recover func(ctx context.Context, cfg config.Config, dryRun bool) (api.Recovery, error)

	args    []string // as typed
	started bool     // a command's runFunc was reached: what fails now is no wrong usage

	composeLine *compose.Line // nil unless the command is `stellar compose`

	replicaUse replicaUse                       // of the running command
	replica    atomic.Pointer[api.ReplicaState] // see app.replicaState

	progressOnce sync.Once
	progressLine *progress.Line // see app.progress
}

// runFunc runs a command. args are what is left of the command line; results go to stdout, all
// else to stderr.
type runFunc func(ctx context.Context, args []string, stdout, stderr io.Writer) error

// main runs one command line and returns the exit code.
func (a *app) main(ctx context.Context, args []string) int {
	a.args = args
	defer a.releaseStderr()
	root := a.root()
	root.SetArgs(args)
	cmd, err := root.ExecuteContextC(ctx)
	if err == nil {
		return exitOK
	}
	if !a.started {
		err = a.usage(cmd, err)
		if a.output == "" || a.output == formatTable {
			a.output = requestedOutput(args)
		}
	}
	return a.fail(err)
}

const rootHelp = `Stellar connects the containers of several machines. A container of ctr, nerdctl or Docker
with the label stellar.io/network=true gets an address and a name. The commands of daily use:

  stellar ps -A                   # list the containers of all machines
  stellar node ls                 # list the machines
  stellar raft peers              # show the leader and the voters
  stellar status                  # show the health of this machine
  stellar check --all-nodes       # find problems and their fixes
  stellar trace FROM TO           # find out why a container is unreachable

With Docker and compose:

  stellar service ls              # list the services of all machines
  stellar docker connect NETWORK  # add a Docker network; nothing restarts
  stellar compose up -d SERVICE   # run a service on this machine
  stellar port add PORT NAME      # forward a public port to a container

To take a machine out again, type these commands and then remove the package:

  stellar docker revert           # restore Docker's networks (may restart)
  stellar cluster leave           # leave the cluster`

const rootExample = `  # Connect machines on a LAN, and start a container with an address
  stellar cluster init                           # on the first machine
  stellar cluster join --ssh admin@192.168.1.11  # on the others
  ctr run -d --label stellar.io/network=true docker.io/library/nginx:alpine web

  # Connect a rented server and a machine at home
  stellar cluster init                        # on the server
  stellar cluster join --ssh admin@192.0.2.1  # at home`

func (a *app) root() *cobra.Command {
	root := group("stellar", "Multi-host networking for Docker and containerd", rootHelp)
	root.Example = rootExample
	root.SetOut(a.stdout)
	root.SetErr(a.stderr)
	root.SilenceErrors, root.SilenceUsage = true, true
	root.SetUsageFunc(withBareBooleans(root.UsageFunc()))
	root.Version = version
	f := root.PersistentFlags()
	f.StringVarP(&a.address, "address", "a", "", "address of the agent (default unix:///run/stellar/stellar.sock, env STELLAR_ADDRESS)")
	f.StringVarP(&a.output, "output", "o", formatTable, "output format: table, wide, json or name")
	f.DurationVar(&a.timeout, "timeout", 0, "time limit for the command (default 10s; 60s for commands that wait)")
	f.BoolVarP(&a.yes, "yes", "y", false, "answer yes to every question; without a terminal the answer is no")
	f.BoolVar(&a.noHeaders, "no-headers", false, "omit table headers")
	f.BoolVar(&a.debug, "debug", false, "print debug logs to stderr")
	if len(a.args) >= 2 && a.args[0] == "dns" && a.args[1] == "serve" {
		root.AddCommand(a.dnsCommand()) // the other commands would stay in the server's memory
		return root
	}
	root.AddCommand(a.runWatchCommand(), a.manCommand(root), a.referenceCommand(root)) // hidden
	const other = "Other commands"
	root.SetHelpCommandGroupID(other)
	root.SetCompletionCommandGroupID(other)
	withSections(root,
		titled("Containers", a.runCommand(), a.composeCommand(), a.serviceCommand(), a.psCommand(), a.endpointCommand()),
		titled("Cluster", a.clusterCommand(), a.nodeCommand(), a.clientCommand()),
		titled("Networking", a.networkCommand(), a.portCommand(), a.dnsCommand(), a.ipamCommand(), a.routeCommand()),
		titled("Troubleshooting", a.statusCommand(), a.checkCommand(), a.pingCommand(), a.traceCommand(),
			a.connectivityCommand(), a.eventsCommand(), a.webCommand(), a.bugreportCommand()),
		titled("Administration", a.agentCommand(), a.cniCommand(), a.dockerCommand(), a.raftCommand()),
		titled(other, a.waitCommand(), a.versionCommand()))
	a.acceptDockerNames(root)
	return root
}

// isGroup is the annotation of the commands that group makes.
const isGroup = "group"

// group makes a command that only holds others.
func group(use, short, long string, subs ...*cobra.Command) *cobra.Command {
	c := &cobra.Command{
		Use: use, Short: short, Long: long, Args: cobra.ArbitraryArgs, Annotations: map[string]string{isGroup: "yes"},
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) == 0 {
				return c.Help()
			}
			return errors.New("unknown command") // app.usage has the message
		},
	}
	c.AddCommand(subs...)
	return c
}

// attach makes cmd call run within the timeout, or within --timeout if that is given.
func (a *app) attach(cmd *cobra.Command, timeout time.Duration, run runFunc) *cobra.Command {
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !slices.Contains([]string{formatTable, formatWide, formatJSON, formatName}, a.output) {
			return api.Errorf(api.CodeInvalid, "output format %q is not table, wide, json or name", a.output)
		}
		if a.timeout < 0 {
			return api.Errorf(api.CodeInvalid, "--timeout %s is negative", a.timeout)
		}
		ctx := cmd.Context()
		if a.timeout > 0 {
			timeout = a.timeout
		}
		if timeout > 0 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, timeout)
			defer cancel()
		}
		a.started = true
		a.holdStderr()
		defer a.progress().Clear()
		a.replicaUse = replicaUseOf(cmd, args)
		return a.qualifyResult(run(ctx, args, a.stdout, a.stderr))
	}
	return cmd
}

// agentAddress is where the agent serves that flags, environment and file name.
func (a *app) agentAddress() (string, error) {
	address, err := config.LoadAddress(config.Source{Getenv: a.getenv, Flags: func(c *config.Config) {
		if a.address != "" {
			c.Address = a.address
		}
	}})
	if err != nil {
		return "", api.Errorf(api.CodeInvalid, "%w", err)
	}
	return address, nil
}

// dial returns a client for that agent.
func (a *app) dial() (*client.Client, error) {
	address, err := a.agentAddress()
	if err != nil {
		return nil, err
	}
	a.debugLog().Debug("calling the agent", "address", address)
	return client.New(address)
}

// debugLog tells what a command does when --debug is given.
func (a *app) debugLog() *slog.Logger {
	if !a.debug {
		return slog.New(slog.DiscardHandler)
	}
	return slog.New(slog.NewTextHandler(a.stderr, &slog.HandlerOptions{Level: slog.LevelDebug}))
}

// warn prints a warning, whose text may come from a file or another program.
func (a *app) warn(format string, args ...any) {
	a.progress().Println("warning: " + printableFix(a.renderHint(fmt.Sprintf(format, args...))))
}
