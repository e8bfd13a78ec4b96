package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/base/hostport"
	"stellar.io/stellar/internal/node"
	"stellar.io/stellar/ipam"
)

// agentFlags are the flags from which the configuration of an agent is resolved.
type agentFlags struct {
	file string
	set  map[string]*string // flag → value, "" not given
	init bool
	// allowFrom is for the cluster that init makes.
	allowFrom ipam.AllowFrom
	// router: this machine is an infrastructure router.
	router bool
}

// add defines those of the flags that are named, --config always.
func (g *agentFlags) add(cmd *cobra.Command, names ...string) {
	usages := map[string]string{
		"data-dir":           "directory for this node's identity and store (default /var/lib/stellar)",
		"run-dir":            "directory for the agent's socket (default /run/stellar)",
		"containerd-address": "containerd's socket (default /run/containerd/containerd.sock, env CONTAINERD_ADDRESS)",
		"node-name":          "name of this node (default: the host name)",
		"listen":             "IP:PORT, interface or range to listen on for other nodes (default: port 9640 on the address that reaches the cluster)",
		"advertise":          "IP address, DNS name, interface or range, with optional :PORT, that other nodes dial (default: the --listen address)",
		"metrics-listen":     "IP:PORT, interface or range to serve metrics and health checks on, or off (default 127.0.0.1:9642)",
		"mode":               "how to attach containers: bridge or routed (default: bridge; routed for subnets larger than /22)",
	}
	f := cmd.Flags()
	f.StringVar(&g.file, "config", "", "configuration file (default "+config.DefaultPath+")")
	g.set = map[string]*string{}
	for _, name := range names {
		g.set[name] = f.String(name, "", usages[name])
	}
}

// apply puts what was given over cfg. A value that cannot be read is usage.
func (g *agentFlags) apply(cfg *config.Config, address string) error {
	text := func(name string, to *string) {
		if v := g.set[name]; v != nil && *v != "" {
			*to = *v
		}
	}
	var errs []error
	port := func(name string, to *hostport.Local) {
		v := g.set[name]
		if v == nil || *v == "" {
			return
		}
		p, err := hostport.ParseLocal(*v)
		if err != nil {
			errs = append(errs, api.Errorf(api.CodeInvalid, "--%s %w", name, err))
		}
		*to = p
	}
	text("data-dir", &cfg.DataDir)
	text("run-dir", &cfg.RunDir)
	text("containerd-address", &cfg.Containerd.Address)
	text("node-name", &cfg.NodeName)
	text("mode", &cfg.Mode)
	port("listen", &cfg.Listen)
	text("advertise", &cfg.Advertise)
	if v := g.set["advertise"]; v != nil && *v != "" {
		if err := config.ValidateAdvertise(*v); err != nil {
			errs = append(errs, api.Errorf(api.CodeInvalid, "--advertise %w", err))
		}
	}
	if v := g.set["metrics-listen"]; v != nil && *v == "off" {
		cfg.MetricsListen = hostport.Local{}
	} else {
		port("metrics-listen", &cfg.MetricsListen)
	}
	if address != "" {
		cfg.Address = address
	}
	cfg.Init, cfg.InitAllowFrom = g.init, g.allowFrom
	if g.allowFrom != "" && !g.init {
		errs = append(errs, api.Errorf(api.CodeInvalid, "--allow-from needs --init").WithHint("in an existing cluster: stellar network set default --allow-from "+string(g.allowFrom)))
	}
	if g.router && g.init {
		errs = append(errs, api.Errorf(api.CodeInvalid, "--router and --init cannot be combined: a router can only join a cluster"))
	}
	if g.router {
		cfg.Role = config.RoleRouter
	}
	return errors.Join(errs...)
}

// resolve returns the configuration that flags, environment and file make.
func (g *agentFlags) resolve(a *app) (config.Config, error) {
	var bad error
	cfg, err := config.Load(config.Source{File: g.file, Getenv: a.getenv, Flags: func(c *config.Config) {
		bad = g.apply(c, a.address)
	}})
	if bad != nil {
		return config.Config{}, bad
	}
	if err != nil {
		return config.Config{}, err
	}
	if a.debug {
		cfg.Log.Level = "debug"
	}
	return cfg, nil
}

type agentCmd struct {
	app *app
	agentFlags
}

func (a *app) agentCommand() *cobra.Command {
	c := &agentCmd{app: a}
	cmd := &cobra.Command{
		Use: "agent", Short: "Run the agent on this node", Args: cobra.NoArgs,
		Long: "Runs until SIGTERM or SIGINT. Containers keep their networks when the agent stops, and\n" +
			"the next agent adopts them. Only `stellar agent cleanup` removes them.\n\n" +
			"Without a cluster, the agent waits for `stellar cluster init` or `stellar cluster join`.\n" +
			"SIGHUP reloads the log level from the configuration file, and no other setting.",
		Example: "  stellar agent\n" +
			"  stellar agent --init                       # create a cluster on the first start\n" +
			"  stellar agent --advertise vps.example.com  # the address that other nodes dial",
	}
	c.add(cmd, "data-dir", "containerd-address", "node-name", "listen", "advertise", "metrics-listen", "run-dir", "mode")
	cmd.Flags().BoolVar(&c.init, "init", false, "create a cluster if the data directory is empty")
	addAllowFromFlag(cmd, &c.allowFrom, "with --init: "+allowFromUsage+" (default none)")
	cmd.Flags().BoolVar(&c.router, "router", false, "run as a router between nodes, without containers")
	cmd.AddCommand(a.agentCleanupCommand(), a.agentConfigCommand(), a.agentLogLevelCommand(), a.agentResetCommand(), a.agentSameMachineCommand())
	cmd.AddCommand(a.agentRestoreExitsCommand())
	return a.attach(cmd, noTimeout, c.runRecordingEnd)
}

func (c *agentCmd) run(ctx context.Context, _ []string, _, _ io.Writer) error {
	hint.SetDefault(hint.AnyUser())
	cfg, err := c.resolve(c.app)
	if err != nil {
		return err
	}
	logger, kept := newLogger(c.app.releaseStderr(), cfg, c.app.getenv)
	defer c.rereadOnHangup(logger, kept)()
	err = runAgent(ctx, node.Options{
		Config: cfg, Version: buildInfo(), Logger: logger, Logs: kept,
		StartDNS: func() error { return startDNS(cfg) }, DNSVersion: dnsVersion(),
	})
	if disconnectErr := node.DisconnectDuplicate(cfg, err); disconnectErr != nil {
		return errors.Join(err, disconnectErr)
	}
	return err
}

func (a *app) agentCleanupCommand() *cobra.Command {
	var flags agentFlags
	var force bool
	cmd := &cobra.Command{
		Use: "cleanup", Short: "Remove Stellar's interfaces, routes and rules from this host", Args: cobra.NoArgs,
		Long: "Removes the endpoints, the bridge, routes, rules and saved DNS names, and stops the DNS\n" +
			"server. Stop the agent first. Containers lose their networks. The node stays a cluster\n" +
			"member, and the next agent attaches the containers again.",
		Example: "  systemctl stop stellar && stellar agent cleanup",
	}
	flags.add(cmd, "data-dir", "run-dir")
	cmd.Flags().BoolVar(&force, "force", false, "clean up even if an agent is using the data directory")
	return a.attach(cmd, waitTimeout, func(ctx context.Context, _ []string, stdout, _ io.Writer) error {
		cfg, err := flags.resolve(a)
		if err != nil {
			return err
		}
		if !force {
			lock, err := lockExisting(cfg.DataDir)
			if err != nil {
				return err
			}
			defer lock.Close()
		}
		a.printWarnings(a.exitLosses(ctx, &flags))
		if err := a.confirm("disconnect all containers on this node"); err != nil {
			return err
		}
		if err := cleanupNode(ctx, cfg); err != nil {
			return err
		}
		if a.output == formatTable || a.output == formatWide {
			_, err = fmt.Fprintln(stdout, "clean")
		}
		return err
	})
}
