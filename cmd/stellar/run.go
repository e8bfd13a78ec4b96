package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/runtime/nerdctl"
	"stellar.io/stellar/ipam"
)

// runCmd becomes `nerdctl run`: the exit code, the terminal and the signals are nerdctl's.
type runCmd struct {
	app  *app
	help func() error
}

func (a *app) runCommand() *cobra.Command {
	c := &runCmd{app: a}
	cmd := &cobra.Command{
		Use: "run [nerdctl's flags] IMAGE [COMMAND…]", Short: "Run a container in Stellar's network, with nerdctl",
		Long: "The same as `nerdctl run`, with all of its flags, but the container gets Stellar's\n" +
			"network: the default one, or the one that --network names. Published ports (-p) work,\n" +
			"too. --network host, none, bridge, stellar and container:NAME are nerdctl's own.",
		Example:            "  stellar run -d --name web -p 80:80 nginx\n  stellar run -d --name db --network staging postgres",
		DisableFlagParsing: true,
	}
	c.help = cmd.Help
	return a.attach(cmd, noTimeout, c.run)
}

func (c *runCmd) run(ctx context.Context, args []string, _, stderr io.Writer) error {
	if len(c.app.args) == 0 || c.app.args[0] != "run" {
		return api.Errorf(api.CodeInvalid, "flags of `stellar run` are nerdctl's").WithHint("type them behind `run`, and none before it")
	}
	r, err := nerdctl.ParseRun(args)
	switch {
	case err != nil:
		return api.Errorf(api.CodeInvalid, "%w", err).WithHint("`nerdctl run --help` lists the flags")
	case r.Help():
		return c.help()
	case r.Image() == "":
		return api.Errorf(api.CodeInvalid, "no image is named").WithHint("type `stellar run IMAGE`, such as `stellar run -d --name web -p 80:80 nginx`")
	}
	argv, err := r.WithNetwork()
	if err != nil {
		return api.Errorf(api.CodeInvalid, "%w", err)
	}
	if err := c.there(ctx, r.Network()); err != nil {
		return err
	}
	path, err := exec.LookPath("nerdctl")
	if err != nil && !errors.Is(err, exec.ErrDot) {
		return withoutNerdctl(r, stderr)
	}
	if err != nil {
		return err
	}
	return fmt.Errorf("start %s: %w", path, unix.Exec(path, append([]string{"nerdctl", "run"}, argv...), os.Environ()))
}

// there refuses a network that does not exist: its container would start without one. An agent
// that does not answer now may do so when the container has started.
func (c *runCmd) there(ctx context.Context, network string) error {
	if network == "" || network == ipam.DefaultNetwork || network == "true" {
		return nil
	}
	cl, err := c.app.dial()
	if err != nil {
		return nil
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if _, err := cl.Network(ctx, network); api.CodeOf(err) == api.CodeNotFound {
		return api.Errorf(api.CodeNotFound, "network %q does not exist", network).WithHint("`stellar network ls` shows those that do, `stellar network create " + network + "` makes it")
	}
	return nil
}

// withoutNerdctl says how to get it, and what does the same without it.
func withoutNerdctl(r nerdctl.Run, stderr io.Writer) error {
	commands, missing, err := r.Ctr()
	if err != nil {
		return api.Errorf(api.CodeInvalid, "%w", err)
	}
	fmt.Fprintf(stderr, "`stellar run` needs nerdctl, which is not installed here. Get it from\nhttps://github.com/containerd/nerdctl/releases, or type with containerd's own ctr:\n\n%s\n\n", strings.Join(commands, "\n"))
	if len(missing) > 0 {
		slices.Sort(missing)
		fmt.Fprintf(stderr, "ctr has nothing like %s.\n", strings.Join(slices.Compact(missing), ", "))
	}
	return api.Errorf(api.CodeNotFound, "nerdctl is not in $PATH")
}
