package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/runtime/cniinstall"
)

// packagedPlugins is where a package has the plugins.
const packagedPlugins = "/usr/lib/stellar"

func (a *app) cniCommand() *cobra.Command {
	return group("cni", "Install the CNI plugins for nerdctl, ctr and CRI",
		"With the plugins installed, `nerdctl run --net stellar` and `ctr run --cni` set up the\n"+
			"network before the container's process starts. These commands affect only this host. Only\n"+
			"`stellar cni install --network NAME` calls the agent, to check that the network exists.",
		a.cniInstallCommand(), a.cniUninstallCommand(), a.cniStatusCommand())
}

// cniFlags say where things are.
type cniFlags struct {
	app     *app
	name    string
	network string
	cmd     *cobra.Command
	binDirs []string
	confDir string
	from    string
}

const auto = "auto"

func (f *cniFlags) add(cmd *cobra.Command) {
	f.cmd = cmd
	cmd.Flags().StringVar(&f.name, "name", "stellar", "name of the CNI network; with --network, defaults to that network's name")
	cmd.Flags().StringVar(&f.network, "network", "", "Stellar network that containers join (default: the one in their label, or 'default')")
	cmd.Flags().StringSliceVar(&f.binDirs, "bin-dir", []string{auto}, "CNI plugin directories; auto: /opt/cni/bin, the distribution's and containerd's")
	cmd.Flags().StringVar(&f.confDir, "conf-dir", "/etc/cni/net.d", "CNI configuration directory, whose files have at most 1 MiB each")
	cmd.Flags().StringVar(&f.from, "from", auto, "directory to copy the plugins from (at most 256 MiB each); auto: this binary's directory, or "+packagedPlugins)
}

// config fills in what the flags leave open. Without mustHave it does not matter
// whether there are plugins to copy.
func (f *cniFlags) config(mustHave bool) (cniinstall.Config, error) {
	c := cniinstall.Config{BinDirs: f.binDirs, ConfDir: f.confDir, Name: f.name, Network: f.network, From: f.from, Root: "/"}
	if f.network != "" && !f.cmd.Flags().Changed("name") {
		c.Name = f.network
	}
	address, err := f.app.agentAddress()
	if err != nil {
		return c, err
	}
	if address != api.DefaultAddress {
		c.Address = address
	}
	if slices.Contains(c.BinDirs, auto) {
		dirs, err := config.CNIBinDirs(config.ContainerdFile)
		if err != nil {
			return c, api.Errorf(api.CodeInvalid, "containerd's configuration: %w", err).WithHint("give the plugin directories with --bin-dir")
		}
		c.BinDirs = cniinstall.BinDirs("/", dirs)
	}
	for _, dir := range append(slices.Clone(c.BinDirs), c.ConfDir) {
		if !filepath.IsAbs(dir) {
			return c, api.Errorf(api.CodeInvalid, "directory %q is not an absolute path", dir)
		}
	}
	if f.from != auto {
		_, err = cniinstall.From(f.from)
		return c, from(err, mustHave)
	}
	self, err := os.Executable()
	if err != nil {
		return c, err
	}
	c.From, err = cniinstall.From(filepath.Dir(self), packagedPlugins)
	return c, from(err, mustHave)
}

func from(err error, mustHave bool) error {
	if err == nil || !mustHave {
		return nil
	}
	return api.Errorf(api.CodeNotFound, "%w", err).WithHint("build the plugins with `make build`, or give their directory with --from DIRECTORY")
}

// cniError gives a failure its code.
func cniError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, cniinstall.ErrForeign):
		return api.Errorf(api.CodeConflict, "%w", err).WithHint("Stellar does not overwrite foreign files: move the file away, or choose another --name or directory")
	case errors.Is(err, cniinstall.ErrName):
		return api.Errorf(api.CodeInvalid, "%w", err)
	case errors.Is(err, fs.ErrPermission):
		return api.Errorf(api.CodeDenied, "%w", err).WithHint("run it as root")
	}
	return err
}

var cniFileList = listing[cniinstall.File]{
	kind: "CNIFileList",
	name: func(f cniinstall.File) string { return f.Path },
	columns: []column[cniinstall.File]{
		{head: "FILE", cell: func(f cniinstall.File) string { return f.Path }},
		{head: "STATE", cell: func(f cniinstall.File) string { return string(f.State) }},
		{head: "REASON", cell: func(f cniinstall.File) string { return f.Reason }},
	},
}

type cniInstall struct {
	cniFlags
	upgrade bool
}

func (a *app) cniInstallCommand() *cobra.Command {
	c := &cniInstall{cniFlags: cniFlags{app: a}}
	cmd := &cobra.Command{
		Use: "install", Short: "Install the CNI plugins and a network configuration", Args: cobra.NoArgs,
		Long: "Copies stellar-cni and stellar-cni-ipam, and writes 90-NAME.conflist. Stellar's existing\n" +
			"files are updated. If a foreign file is in the way, nothing is changed. A non-default\n" +
			"--address is stored in the network configuration.\n\n" +
			"If the command has to create /opt/cni/bin, it also links the distribution's plugins there,\n" +
			"because nerdctl searches only the first directory that exists.\n\n" +
			"After you have replaced Stellar's programs by hand, run this command with --upgrade.",
		Example: "  stellar cni install\n" +
			"  stellar cni install --network staging  # then: nerdctl run --net staging …",
	}
	c.add(cmd)
	cmd.Flags().BoolVar(&c.upgrade, "upgrade", false, "only update the installed plugins and networks, keeping their options")
	return a.attach(cmd, noTimeout, c.run)
}

func (c *cniInstall) run(ctx context.Context, _ []string, stdout, stderr io.Writer) error {
	conf, err := c.config(true)
	if err != nil {
		return err
	}
	if err := c.app.findNetwork(ctx, c.network); api.CodeOf(err) == api.CodeNotFound {
		return err
	} else if err != nil { // a machine may be set up before its agent runs
		_, _ = fmt.Fprintf(stderr, "stellar: warning: cannot tell whether network %q exists: %s\n", c.network, printable(err.Error())) // only a warning
	}
	install := cniinstall.Install
	if c.upgrade {
		install = cniinstall.Upgrade
	}
	files, err := install(conf)
	if err != nil {
		return cniError(err)
	}
	if err := cniFileList.print(c.app, stdout, files); err != nil {
		return err
	}
	return c.warn(conf, stderr)
}

// warn tells of what nerdctl will miss.
func (f *cniFlags) warn(conf cniinstall.Config, stderr io.Writer) error {
	files, err := cniinstall.Status(conf)
	if err != nil {
		return cniError(err)
	}
	for _, file := range files {
		if filepath.Base(file.Path) == cniinstall.Needed && file.State != cniinstall.OK {
			fmt.Fprintf(stderr, "stellar: warning: %s is %s: %s\n", file.Path, file.State, file.Reason)
		}
	}
	return nil
}

type cniUninstall struct {
	cniFlags
	all bool
}

func (a *app) cniUninstallCommand() *cobra.Command {
	c := &cniUninstall{cniFlags: cniFlags{app: a}}
	cmd := &cobra.Command{
		Use: "uninstall", Short: "Remove the CNI plugins and a network configuration", Args: cobra.NoArgs,
		Long: "Containers attached through CNI keep their networks, but their runtime can no longer\n" +
			"detach them. Foreign and edited files are listed and kept. The plugins are kept while\n" +
			"another CNI network uses them.",
		Example: "  stellar cni uninstall --network staging\n" +
			"  stellar cni uninstall --all",
	}
	c.add(cmd)
	cmd.Flags().BoolVar(&c.all, "all", false, "remove all installed CNI networks, and the plugins even if they are in use")
	return a.attach(cmd, noTimeout, c.run)
}

func (c *cniUninstall) run(_ context.Context, _ []string, stdout, _ io.Writer) error {
	conf, err := c.config(false)
	if err != nil {
		return err
	}
	what, uninstall := "the network "+conf.Name, cniinstall.Uninstall
	if c.all {
		what, uninstall = "all networks that use them", cniinstall.UninstallAll
	}
	if err := c.app.confirm("remove the CNI plugins and " + what); err != nil {
		return err
	}
	files, err := uninstall(conf)
	if err != nil {
		return cniError(err)
	}
	return cniFileList.print(c.app, stdout, files)
}

type cniStatus struct{ cniFlags }

func (a *app) cniStatusCommand() *cobra.Command {
	c := &cniStatus{cniFlags{app: a}}
	cmd := &cobra.Command{
		Use: "status", Short: "Show the state of the installed CNI files", Args: cobra.NoArgs,
		Long: "STATE is ok, missing, outdated (another version or other options), edited, foreign, or\n" +
			"hidden (in a directory that nerdctl does not search). Exit code 5 if the network\n" +
			"configuration exists but a file that it needs is missing.",
		Example: "  stellar cni status\n" +
			"  stellar cni status --network staging",
	}
	c.add(cmd)
	return a.attach(cmd, noTimeout, c.run)
}

func (c *cniStatus) run(_ context.Context, _ []string, stdout, stderr io.Writer) error {
	conf, err := c.config(false)
	if err != nil {
		return err
	}
	files, err := cniinstall.Status(conf)
	if err != nil {
		return cniError(err)
	}
	if err := cniFileList.print(c.app, stdout, files); err != nil {
		return err
	}
	if err := c.warn(conf, stderr); err != nil {
		return err
	}
	if files[len(files)-1].State == cniinstall.Missing {
		return nil // it is opt-in
	}
	for _, f := range files {
		if f.State != cniinstall.OK && (filepath.Base(f.Path) != cniinstall.Needed || f.State == cniinstall.Hidden) {
			return api.Errorf(api.CodeUnhealthy, "%s is %s", f.Path, f.State).WithHint("run " + hint.AsRoot("stellar cni install").Quoted() + " to repair Stellar's files")
		}
	}
	return nil
}
