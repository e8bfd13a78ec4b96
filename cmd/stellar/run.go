package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os/exec"
	"strings"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/engine/docker"
	"stellar.io/stellar/internal/engine/nerdctl"
	"stellar.io/stellar/internal/engine/runline"
	"stellar.io/stellar/internal/engine/startwatch"
	"stellar.io/stellar/ipam"
)

// runCmd runs `nerdctl run` or `docker run`. The exit code, the terminal and the signals are the
// engine's, unless the container cannot get its networks.
type runCmd struct {
	app  *app
	help func() error
}

func (a *app) runCommand() *cobra.Command {
	c := &runCmd{app: a}
	cmd := &cobra.Command{
		Use: "run [FLAG…] IMAGE [COMMAND…]", Short: "Run a container on a Stellar network",
		Long: "Runs `nerdctl run`, or without nerdctl `docker run`, with all of its flags, and attaches the\n" +
			"container to the default network or to the networks in --network. -p and -P publish ports.\n" +
			"The networks host, none, bridge and container:NAME, and nerdctl's stellar, are passed on\n" +
			"unchanged. STELLAR_ENGINE=docker uses Docker where nerdctl is installed, too.\n\n" +
			"If a network cannot be attached, the command prints the reason, removes the container and\n" +
			"fails. With -l stellar.io/strict=false, the container starts anyway and is attached later.\n\n" +
			"A mapping without a host port gets one from 61000 to 65535, and keeps it through restarts.\n" +
			"With IPv6 on, 80:80 serves both families, 0.0.0.0:80:80 only IPv4, and [::]:80:80 only IPv6.\n" +
			"With plain nerdctl or CNI, 0.0.0.0 serves both. A container publishes at most 1,024 ports.",
		Example: "  stellar run -d --name web -p 80:80 nginx\n" +
			"  stellar run -d --name cache --network staging redis",
		DisableFlagParsing: true,
	}
	c.help = cmd.Help
	return a.attach(cmd, noTimeout, c.run)
}

func (c *runCmd) run(ctx context.Context, args []string, _, stderr io.Writer) error {
	if len(c.app.args) == 0 || c.app.args[0] != "run" {
		return api.Errorf(api.CodeInvalid, "`stellar run` takes no flags before `run`").WithHint("put nerdctl's flags after `run`")
	}
	r, err := runline.Parse(args)
	switch {
	case err != nil:
		return api.Errorf(api.CodeInvalid, "%w", err).WithHint("`nerdctl run --help` lists the flags")
	case r.Help():
		return c.help()
	case r.Image() == "":
		return api.Errorf(api.CodeInvalid, "no image given").WithHint("type `stellar run IMAGE`, such as `stellar run -d --name web -p 80:80 nginx`")
	}
	c.resolveNetworkFlags(ctx, r.Flags)
	env, installed := c.app.engineEnv(), engine.Find()
	name, err := installed.Parse(engine.Variable, c.app.getenv(engine.Variable))
	if err != nil {
		return err
	}
	name, engineArgs := cmp.Or(name, installed.Preferred()), nerdctl.RunArgs(r, nerdctl.HasIptables())
	if name == engine.Docker {
		r = docker.NormalizeRun(r)
		engineArgs = docker.RunArgs(r)
	}
	if name == engine.Docker && len(r.Networks()) > 0 {
		status, _ := env.Status(ctx) // runStrict reports a missing agent
		if err := docker.RefuseIgnored(status); err != nil {
			return err
		}
		if err := docker.RefuseOtherDaemon(ctx, env, installed[name]); err != nil {
			return err
		}
	}
	for _, network := range r.Networks() {
		// An agent that cannot tell is reported below.
		if err := c.app.findNetwork(ctx, network); api.CodeOf(err) == api.CodeNotFound {
			return c.app.suggestNetwork(ctx, err, network)
		}
	}
	warn := func(format string, args ...any) {
		_, _ = fmt.Fprintf(stderr, "stellar: warning: "+format+"\n", args...) // nerdctl runs anyway
	}
	if err := env.CheckMappings(ctx, r.Mappings(), warn); err != nil {
		return err
	}
	path := installed[name]
	if path == "" {
		return withoutNerdctl(ctx, r, stderr)
	}
	if addr := r.Address(); addr.IsValid() && len(r.Networks()) > 0 {
		if err := env.MakeRoom(ctx, r.Networks()[0], addr); err != nil {
			return err
		}
	}
	if err := nerdctl.SetHostGateway(c.app.getenv); err != nil {
		return err
	}
	// nerdctl refuses a --cidfile that exists, and the ID in it is another container's.
	if !r.Strict() || engine.Exists(r.CIDFile()) {
		return engine.Exec(path, append([]string{"run"}, engineArgs...))
	}
	return c.runStrict(ctx, path, r, engineArgs)
}

// resolveNetworkFlags replaces Docker's spelling of a network in each --network flag.
func (c *runCmd) resolveNetworkFlags(ctx context.Context, flags []runline.Flag) {
	for i, f := range flags {
		if f.Name != "network" && f.Name != "net" {
			continue
		}
		if names := c.app.resolveNetworks(ctx, f.Value); names != f.Value {
			flags[i] = runline.NewFlag(f.Name, names)
		}
	}
}

// runStrict runs a container that must have its networks.
func (c *runCmd) runStrict(ctx context.Context, path string, r runline.Line, engineArgs []string) error {
	cl, err := c.app.connect(ctx, stageNode)
	if err != nil {
		return err
	}
	defer cl.Close()
	cid, err := newCIDFile(r.CIDFile())
	if err != nil {
		return err
	}
	defer cid.remove()
	args := []string{"run"}
	if cid.temporary {
		args = append(args, "--cidfile", cid.path)
	}
	args = append(args, engineArgs...)
	runtime := append(engine.Client{path}, r.Global()...)
	w, err := startwatch.Start(ctx, cl, runtime, cid.matches)
	if code := api.CodeOf(err); code == api.CodeUnreachable || code == api.CodeNotInitialized {
		// Boot scripts may run before the agent, which attaches the container or kills it later.
		_, _ = fmt.Fprintf(c.app.stderr, "warning: the container has no network until the agent attaches it: %s\n", printable(err.Error())) // nerdctl runs anyway
		cid.remove()
		return engine.Exec(path, append([]string{"run"}, engineArgs...))
	}
	if err != nil {
		return err
	}
	defer w.Close()
	if !r.Detached() {
		if err := c.app.startRunWatch(runtime, cid); err != nil {
			return fmt.Errorf("start the container's watcher: %w", err)
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		return engine.Exec(path, args)
	}
	state, err := c.app.engineEnv().RunChild(path, args, nil)
	if err != nil {
		return err
	}
	// After Ctrl-C, too: nerdctl may have started the container.
	return cmp.Or(c.app.finishWatch(context.WithoutCancel(ctx), w, cid), engine.ExitStatusOf(state))
}

// findNetwork returns an error with api.CodeNotFound for a network that does not exist, and another
// one if the agent does not tell soon.
func (a *app) findNetwork(ctx context.Context, network string) error {
	if network == "" || network == ipam.DefaultNetwork || network == "true" {
		return nil
	}
	cl, err := a.connect(ctx, stageNode)
	if err != nil {
		return err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(ctx, networkLookupTimeout)
	defer cancel()
	if _, err = cl.Network(ctx, network); api.CodeOf(err) == api.CodeNotFound {
		return api.Errorf(api.CodeNotFound, "network %q does not exist", network).WithHint("create it with `stellar network create " + network + "`")
	}
	return err
}

// withoutNerdctl says how to get it, and what does the same without it, if anything does.
func withoutNerdctl(ctx context.Context, r runline.Line, stderr io.Writer) error {
	help, ctrErr := exec.CommandContext(ctx, "ctr", "run", "--help").Output()
	commands, obstacles, err := r.Ctr(runline.Host{CtrHelp: string(help), Exists: engine.Exists})
	if err != nil {
		return api.Errorf(api.CodeInvalid, "%w", err)
	}
	text := "`stellar run` needs Docker or nerdctl, and neither is installed here. Get nerdctl from\nhttps://github.com/containerd/nerdctl/releases"
	switch {
	case ctrErr != nil:
	case len(obstacles) > 0:
		text += "\nctr has no equivalent for " + printable(strings.Join(obstacles, ", ")) + "."
	default:
		text += ", or run the equivalent ctr commands:\n\n" + strings.Join(commands, "\n") + "\n"
	}
	_, _ = fmt.Fprintln(stderr, text) // the error follows
	return api.Errorf(api.CodeNotFound, "nerdctl is not in $PATH")
}
