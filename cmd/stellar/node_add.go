package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/cluster/provision"
)

type nodeAdd struct {
	sshJoin
	file, name, advertise, server string

	pkg     *provision.Package // the package to install, or nil if none is needed
	cluster string
	nodes   []api.Node
	self    api.Node
	machine provision.Machine
	facts   provision.Facts
	changed bool // the command has installed, configured or started something on the machine
}

func (a *app) nodeAddCommand() *cobra.Command {
	c := &nodeAdd{sshJoin: sshJoin{app: a}}
	cmd := &cobra.Command{
		Use: "add DESTINATION", Short: "Install Stellar on a machine over ssh and join it to the cluster", Args: cobra.ExactArgs(1),
		Long: "Run this on a control node. It checks the machine's requirements, installs this version of Stellar\n" +
			"or --package, joins the machine with a new token, and tests the path to it. The machine\n" +
			"needs systemd or OpenRC. If it lacks containerd or nftables, the command offers to install them\n" +
			"with apt or dnf; --yes accepts. After a failure, run the command again.\n\n" +
			aboutDestination + "\n\n" +
			"If the control node cannot reach the machine by ssh, run `stellar cluster join --ssh DESTINATION`\n" +
			"on the machine.",
		Example: "  stellar node add admin@192.0.2.2\n" +
			"  stellar node add ssh://root@db.example.com:2222 --name db --role node\n" +
			"  stellar node add pi --package dist/stellar_1.0.0_arm64.deb",
	}
	f := cmd.Flags()
	f.StringVar(&c.file, "package", "", "install this .deb, .rpm or .tar.gz (at most 256 MiB) instead of a copy of the local installation")
	f.StringVar(&c.name, "name", "", "name of the new node (default its host name)")
	f.StringVar(&c.advertise, "advertise", "", "address, DNS name, interface or range at which other nodes reach the new one (default detected)")
	f.StringVar(&c.server, "server", "", "HOST[:PORT] at which the machine reaches a control node (default try the known addresses)")
	c.addFlags(cmd, "")
	return a.call(cmd, noTimeout, c.run) // There is no timeout, because password prompts and uploads can be slow.
}

func (c *nodeAdd) run(ctx context.Context, cl *client.Client, args []string, stdout, stderr io.Writer) error {
	c.destination = args[0]
	if err := c.validateFlags(); err != nil {
		return err
	}
	if err := c.readCluster(ctx, cl); err != nil {
		return err
	}
	ctx, stop := untilHangup(ctx)
	defer stop()
	var err error
	if c.machine, err = c.connect(ctx, stderr); err != nil {
		return err
	}
	defer c.machine.Close()
	if err := c.machine.Sudo(ctx); err != nil {
		return err
	}
	if err := c.steps.run("Checking the requirements", func() error { return c.check(ctx) }); err != nil {
		return err
	}
	if err := c.installMissing(ctx); err != nil {
		return err
	}
	if err := c.install(ctx); err != nil {
		return err
	}
	joined, err := c.join(ctx, cl)
	if err != nil {
		return err
	}
	joined.Changed = joined.Changed || c.changed
	err = c.steps.run("Waiting for node "+joined.Node, func() error { return c.machine.Call(ctx, nil, "wait", "ready") })
	if err != nil {
		return fmt.Errorf("%s has joined, but: %w", joined.Node, err)
	}
	return c.finish(ctx, cl, stdout, joined, joined.Node)
}

func (c *nodeAdd) validateFlags() (err error) {
	if err := c.validate(); err != nil {
		return err
	}
	if c.name != "" {
		if err := config.ValidateNodeName(c.name); err != nil {
			return api.Errorf(api.CodeInvalid, "%w", err)
		}
	}
	if err := config.ValidateAdvertise(c.advertise); err != nil {
		return api.Errorf(api.CodeInvalid, "--advertise: %w", err)
	}
	if c.server != "" {
		if c.server, err = joinAddress(c.server); err != nil {
			return err
		}
	}
	if c.file != "" {
		c.pkg, err = provision.ReadPackage(c.file)
	}
	return err
}

// readCluster reads the cluster's ID and nodes. It fails if this node cannot create join tokens, so that the command
// stops before it changes the remote machine.
func (c *nodeAdd) readCluster(ctx context.Context, cl *client.Client) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	status, err := cl.Status(ctx)
	if err != nil {
		return err
	}
	if c.nodes, err = cl.Linearizable().Nodes(ctx); err != nil {
		return err
	}
	self := slices.IndexFunc(c.nodes, func(n api.Node) bool { return n.Self })
	if self < 0 || !isServer(c.nodes[self]) {
		return api.Errorf(api.CodeDenied, "node %s may not add nodes", status.Node).
			WithHint("type the command on " + serversText(c.nodes) + "; or type on the new machine: stellar cluster join --ssh USER@SERVER")
	}
	c.cluster, c.self = status.Cluster, c.nodes[self]
	return nil
}

// check verifies that the remote machine can join, and chooses the package to install. It changes nothing.
func (c *nodeAdd) check(ctx context.Context) error {
	program, _ := os.Executable() // After an error the path is empty, and no installation is found.
	local := provision.FindInstallation(program)
	var err error
	if c.facts, err = c.machine.Inspect(ctx, local.Release); err != nil {
		return err
	}
	if err := c.facts.CheckCluster(c.cluster); err != nil {
		return err
	}
	if err := c.facts.CheckRequirements(); err != nil {
		return err
	}
	if err := c.facts.CheckName(c.name, c.replace, c.cluster, c.nodes); err != nil {
		return err
	}
	if c.pkg != nil {
		return nil
	}
	needed, err := c.facts.NeedsInstall(local)
	if needed {
		c.pkg, err = local.Pack()
	}
	return err
}

// installMissing offers to install containerd and nftables from the machine's distribution. If the user declines, only
// a missing containerd is an error.
func (c *nodeAdd) installMissing(ctx context.Context) error {
	missing := c.facts.MissingPackages()
	if len(missing) == 0 {
		return nil
	}
	names := strings.Join(missing, " and ")
	if err := c.app.confirm(fmt.Sprintf("install %s from the distribution on %s", names, c.destination)); err != nil {
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case slices.Contains(missing, "containerd"):
			return api.Errorf(api.CodeConflict, "%s does not meet the requirements: containerd is not installed", c.destination).
				WithHint("to install " + names + " from its distribution: " + api.HintRepeat("--yes"))
		}
		c.steps.say("warning: without nftables on " + c.destination + ", `stellar check` cannot read its firewall; --yes installs it")
		return nil
	}
	err := c.steps.run("Installing "+names, func() error { return c.machine.InstallPackages(ctx, c.facts, missing, c.reportLock) })
	if err != nil {
		return err
	}
	c.changed = true
	return c.check(ctx) // the distribution's containerd may be too old
}

func (c *nodeAdd) reportLock(lock string) { c.steps.say("Waiting for apt's lock " + lock) }

// install installs Stellar on the remote machine if necessary, and then configures and starts the agent.
func (c *nodeAdd) install(ctx context.Context) error {
	switch {
	case c.pkg != nil:
		err := c.steps.run("Copying "+c.pkg.Name, func() error {
			return c.machine.Upload(ctx, c.facts, c.pkg, func(sent, total int64) { c.steps.detail(fmt.Sprintf("%d of %d MB", sent/1e6, total/1e6)) })
		})
		if err != nil {
			return err
		}
		if err := c.steps.run("Installing "+c.pkg.Name, func() error { return c.machine.Install(ctx, c.pkg, c.reportLock) }); err != nil {
			return err
		}
	case c.facts.Version == version:
		c.steps.say("Stellar " + version + " is already installed")
	default:
		c.steps.say(fmt.Sprintf("warning: keeping Stellar %s on %s; this node has %s. To change it, pass --package FILE", c.facts.Version, c.destination, version))
	}
	if c.name != "" || c.advertise != "" {
		if err := c.steps.run("Configuring the agent", func() error { return c.configure(ctx) }); err != nil {
			return err
		}
	}
	if c.facts.Running && c.pkg == nil {
		return nil
	}
	c.changed = true
	return c.steps.run("Starting the agent", func() error { return c.machine.StartAgent(ctx) })
}

func (c *nodeAdd) configure(ctx context.Context) error {
	changed, err := c.machine.Configure(ctx, c.facts, c.name, c.advertise)
	c.changed = c.changed || changed
	return err
}

// join adds the remote machine to the cluster. It creates a join token for this purpose, and revokes the token
// afterwards. A machine that is already a member joins again, because joining renews an expired certificate.
func (c *nodeAdd) join(ctx context.Context, cl *client.Client) (api.Joined, error) {
	// Let CreateToken finish even after Ctrl-C. An interrupted call might create the token without returning its ID,
	// and the token could then not be revoked.
	uninterrupted, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTimeout)
	defer cancel()
	token, err := cl.CreateToken(uninterrupted, api.TokenSpec{Role: c.role, TTL: provision.TokenTTL})
	if err != nil {
		return api.Joined{}, fmt.Errorf("create a token: %w", err)
	}
	defer c.revoke(ctx, cl, token.ID)
	if c.facts.Cluster == c.cluster && !c.facts.Fenced {
		c.replace = "" // The machine has already joined, so there is no member left to replace.
	}
	if closed := closedPortWarning(ctx, cl); closed != "" {
		c.steps.say("warning: " + closed)
	}
	joined, err := c.tryAddresses(ctx, c.addresses(), token.Secret, c.machine.Join)
	if e, ok := errors.AsType[*api.Error](err); ok && e.Code == api.CodeUnreachable {
		err = e.WithHint("open the control node's TCP port in its firewall, or pass an address that the machine can reach with --server")
	}
	return joined, err
}

func (c *nodeAdd) revoke(ctx context.Context, cl *client.Client, id string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTimeout)
	defer cancel()
	if _, err := cl.RevokeToken(ctx, id); err != nil {
		c.warnUnrevoked(id, err)
	}
}

// addresses returns the server addresses that the remote machine should try. They include the source address of the SSH
// connection, which is this node's public address if this node is behind a NAT.
func (c *nodeAdd) addresses() []string {
	if c.server != "" {
		return []string{c.server}
	}
	_, port, _ := net.SplitHostPort(c.self.Address) // After an error, the candidates are "", and tryAddresses skips them.
	all := []string{c.self.Address, candidateAddress(addrCell(c.machine.Client), port), candidateAddress(addrCell(c.self.Link), port)}
	for _, n := range c.nodes {
		if isServer(n) && n.Status == api.NodeReady {
			all = append(all, n.Address)
		}
	}
	return all
}
