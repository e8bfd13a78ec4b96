package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/input"
)

const (
	// peerPort is the node-to-node port unless another is named.
	peerPort = "9640"
	// maxTokenFile bounds what is read as a token.
	maxTokenFile = 4 << 10
	// tokenPrefix begins every token.
	tokenPrefix = "STELLAR1-"
)

type clusterJoin struct {
	sshJoin
	tokenFile string
	wait      bool
}

func (a *app) clusterJoinCommand() *cobra.Command {
	c := &clusterJoin{sshJoin: sshJoin{app: a}}
	cmd := &cobra.Command{
		Use: "join [HOST:PORT]", Short: "Join this node to a cluster", Args: c.checkArgs,
		Long: "HOST:PORT is the address of any control node; the port defaults to 9640. Create the token on a\n" +
			"control node with `stellar cluster token create`. The token is read from a file or standard\n" +
			"input, because other users can see command lines.\n\n" +
			"Without an address, the node makes one attempt with cluster.join and cluster.secret-file. A\n" +
			"machine that has left, was removed or was reset stays out until you type that.\n\n" +
			"With --ssh, the command creates the token on that control node itself, and HOST:PORT is\n" +
			"optional. It then waits until this node is ready, and tests the path to the control node.\n" +
			aboutDestination + "\n" +
			"For root's keys instead, type `sudo env -u SUDO_UID stellar …`.\n\n" +
			"With --replace, this node takes over the place and the subnet of a dead member. Replacing a\n" +
			"live member needs a token from `stellar cluster token create --replace NAME`. A replacement\n" +
			"does not get the old machine's config.toml, firewall rules, CNI configuration or\n" +
			"`endpoint attach` settings. The only voter cannot be replaced: restore its backup.\n\n" +
			"A member whose certificate expired while it was off rejoins with a new token, without\n" +
			"--replace. It keeps its subnet and its running containers.\n\n" +
			"On an existing member, the command needs no token. It records HOST:PORT as another address of\n" +
			"the member that answers there; use it when a control node has moved. DNS names are stored\n" +
			"unresolved. After `stellar raft remove`, it also brings the node back into Raft. If all\n" +
			"machines have new addresses, type the command on each machine for every other control node.\n\n" +
			"A machine that the control node cannot dial joins as a worker. If it is to be a control node,\n" +
			"open its port 9640 for TCP and UDP, leave the cluster, and join again. A machine whose clock\n" +
			"is ten minutes off cannot join.",
		Example: "  stellar cluster join --ssh admin@vps.example.com\n" +
			"  stellar cluster join 192.0.2.1 --token-file token\n" +
			"  stellar cluster join 192.0.2.1 --token-file token --wait --timeout 10m\n" +
			"  stellar cluster join 192.0.2.1 --token-file token --replace home\n" +
			"  stellar cluster join vps.example.com  # on a member: the control node has moved",
	}
	cmd.Flags().StringVar(&c.tokenFile, "token-file", "", "file with the join token (at most 4 KiB); - reads standard input")
	cmd.Flags().StringVar(&c.destination, "ssh", "", "create the token on the control node at this ssh DESTINATION")
	cmd.Flags().BoolVar(&c.wait, "wait", false, "wait within --timeout for a control node that is not up yet, or has no leader")
	c.addFlags(cmd, "with --ssh: ")
	return a.callAt(stageSocket, cmd, noTimeout, c.run) // with --ssh, passwords take their time
}

func (c *clusterJoin) checkArgs(cmd *cobra.Command, args []string) error {
	overSSH := cmd.Flags().Changed("ssh")
	switch {
	case overSSH && c.tokenFile != "":
		return errors.New("--ssh and --token-file exclude each other")
	case overSSH && c.wait:
		return errors.New("--ssh and --wait exclude each other")
	case overSSH && c.destination == "":
		return errors.New("--ssh needs a destination")
	case overSSH:
		return cobra.MaximumNArgs(1)(cmd, args)
	case len(args) == 1 && strings.Contains(args[0], "@") && c.tokenFile == "":
		typed := c.app.args
		return api.Errorf(api.CodeInvalid, "%s is an ssh destination, not HOST:PORT", args[0]).
			WithHint("`" + commandLine(slices.Insert(slices.Clone(typed), slices.Index(typed, args[0]), "--ssh")) + "`")
	case c.role != "" || len(c.options) > 0:
		return errors.New("--role and --ssh-option need --ssh; otherwise the token decides the role")
	case c.tokenFile == "":
		return cobra.MaximumNArgs(1)(cmd, args)
	}
	return cobra.ExactArgs(1)(cmd, args)
}

func (c *clusterJoin) run(ctx context.Context, cl *client.Client, args []string, stdout, stderr io.Writer) (err error) {
	var address string
	if len(args) > 0 {
		if address, err = joinAddress(args[0]); err != nil {
			return err
		}
	}
	if c.destination != "" {
		return c.overSSH(ctx, cl, address, stdout, stderr)
	}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(c.app.timeout, waitTimeout))
	defer cancel()
	token, err := c.readToken(stderr)
	if err != nil {
		return err
	}
	join := c.join
	if c.wait {
		join = c.joinWhenUp
	}
	got, err := join(ctx, cl, api.JoinSpec{Address: address, Token: token, Replace: c.replace, Follow: c.follow})
	if err != nil {
		return withJoinHint(err, address)
	}
	if !got.Changed {
		noteUnchanged(stderr, memberAlready(got))
	}
	got.Warnings = nonNil(got.Warnings)
	for _, w := range got.Warnings {
		fmt.Fprintf(stderr, "warning: %s\n", printable(c.app.renderHint(w)))
	}
	return printObject(c.app, stdout, "Membership", got, got.Cluster, membershipFields(got))
}

// withJoinHint adds a hint to the errors of a server that did not answer, or not as the token's.
func withJoinHint(err error, address string) error {
	e, ok := errors.AsType[*api.Error](err)
	switch {
	case errors.Is(err, errServerNotUp), address == "":
		return err
	case ok && e.Code == api.CodeTimeout:
		return api.Errorf(e.Code, "the join at %s did not finish in time", address).
			WithHint("check the address and the control node's firewall, and repeat the command; `stellar node ls` on the control node shows its address")
	case ok && e.Code == api.CodeUnreachable && e.Hint == "":
		return e.WithHint("on the control node, `stellar node ls` shows its address, and `stellar cluster token create` makes a token of its cluster")
	}
	return err
}

// join resets a node that has left a cluster first, if a token or the secret can admit it again.
func (c *clusterJoin) join(ctx context.Context, cl *client.Client, spec api.JoinSpec) (got api.Joined, err error) {
	join := func() (err error) {
		got, err = cl.JoinCluster(ctx, spec)
		return err
	}
	if spec.Token == "" && spec.Address != "" {
		err = join()
	} else {
		err = c.app.resettingRemoved(ctx, cl, join)
	}
	return got, err
}

func memberAlready(j api.Joined) string { return "node " + j.Node + " is a member already" }

func membershipFields(j api.Joined) []field {
	return []field{{"Cluster", j.Cluster}, {"Node", j.Node}, {"Role", j.Role}, {"Network", prefixCell(j.Network)}, {"Subnet", prefixCell(j.Subnet)}}
}

// joinAddress reads HOST:PORT or HOST. It repeats nothing that may be a token.
func joinAddress(arg string) (string, error) {
	if looksLikeToken(arg) {
		return "", api.Errorf(api.CodeInvalid, "the argument is a token, not HOST:PORT").
			WithHint("revoke this token, because other users may have seen it; pass a new one with --token-file FILE")
	}
	if _, host, ok := strings.Cut(arg, "@"); ok {
		return "", api.Errorf(api.CodeInvalid, "%q is not HOST:PORT", arg).WithHint("leave out the user: " + host)
	}
	host, port, err := net.SplitHostPort(arg)
	if a, notIP := api.ParseAddress(strings.TrimSuffix(strings.TrimPrefix(arg, "["), "]")); err != nil && notIP == nil {
		host, port, err = a.String(), peerPort, nil
	} else if err != nil && !strings.ContainsAny(arg, ":[]") {
		host, port, err = arg, peerPort, nil
	}
	if n, e := strconv.ParseUint(port, 10, 16); err != nil || host == "" || e != nil || n == 0 {
		return "", api.Errorf(api.CodeInvalid, "%q is not HOST:PORT", arg).WithHint("give a name or an IP address, with or without a port; IPv6 with a port: [2001:db8::1]:9640")
	}
	return net.JoinHostPort(host, port), nil
}

func looksLikeToken(s string) bool {
	return strings.HasPrefix(strings.ToUpper(strings.TrimSpace(s)), tokenPrefix)
}

// readToken reads the token from where --token-file says. No error repeats it.
func (c *clusterJoin) readToken(stderr io.Writer) (api.Secret, error) {
	read := func() ([]byte, error) { return input.File(c.tokenFile, maxTokenFile) }
	switch {
	case c.tokenFile == "":
		return "", nil // a member needs none
	case looksLikeToken(c.tokenFile):
		return "", api.Errorf(api.CodeInvalid, "--token-file takes a file name, not the token itself").WithHint("revoke this token, because other users may have seen it")
	case c.tokenFile == "-":
		read = func() ([]byte, error) { return input.Stream(c.app.stdin, maxTokenFile) }
	default:
		if info, err := os.Stat(c.tokenFile); err == nil && info.Mode().IsRegular() && info.Mode().Perm()&0o044 != 0 {
			fmt.Fprintf(stderr, "warning: %s can be read by others (mode %04o)\n", printable(c.tokenFile), info.Mode().Perm())
		}
	}
	data, err := read()
	if errors.Is(err, input.ErrContent) {
		return "", api.Errorf(api.CodeInvalid, "token: %w", err)
	}
	if err != nil {
		return "", fmt.Errorf("token: %w", err)
	}
	words := strings.Fields(string(data))
	switch {
	case len(words) == 0:
		return "", api.Errorf(api.CodeInvalid, "the token file is empty").WithHint("create a token on a control node: `stellar cluster token create`")
	case len(words) > 1:
		return "", api.Errorf(api.CodeInvalid, "the token file must contain exactly one token").
			WithHint("a token is one word that begins with " + tokenPrefix)
	}
	return api.Secret(words[0]), nil
}

func (a *app) clusterLeaveCommand() *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use: "leave", Short: "Remove this node from its cluster", Args: cobra.NoArgs,
		Long: "Fails while containers on this node have addresses, and says how to release them, such as\n" +
			"with `stellar docker disconnect`. With --force, running containers keep their networks and\n" +
			"the subnet is quarantined. The only voter first hands over to another control node, and cannot\n" +
			"leave if there is none. If the only member leaves, the cluster ends.\n\n" +
			"It first lists what the cluster loses with the node, such as its forwarded ports.\n\n" +
			"A later `stellar cluster join` or `stellar cluster init` first deletes everything that\n" +
			"this host still has from the old cluster.",
		Example: "  stellar cluster leave",
	}
	cmd.Flags().BoolVar(&force, "force", false, "leave even if containers have addresses; quarantines the subnet")
	return a.call(cmd, waitTimeout, func(ctx context.Context, cl *client.Client, _ []string, stdout, stderr io.Writer) error {
		self, alone, err := thisNode(ctx, cl)
		if err != nil {
			return err
		}
		if err := a.precheck(func() error { return cl.CheckRemoval(ctx, api.NodeRemoval{Node: self.ID, Force: force}) }); err != nil {
			return err
		}
		departure{node: self, force: force}.warnOfLosses(ctx, cl, stderr)
		fate := "becomes free"
		if force {
			fate = "is quarantined and not reused"
		}
		action := fmt.Sprintf("permanently leave the cluster as node %s: %s", self.Name, subnetFate(self, fate))
		if alone {
			action = fmt.Sprintf("end the cluster, with its networks and names: %s is its only node", self.Name)
		}
		if err := a.confirm(action); err != nil {
			return err
		}
		got, err := cl.LeaveCluster(ctx, force)
		if err != nil {
			return err
		}
		return printRemoval(a, stdout, got)
	})
}

// thisNode returns the node that answers, and whether it is the only member.
func thisNode(ctx context.Context, cl *client.Client) (self api.Node, alone bool, err error) {
	all, err := cl.Nodes(ctx)
	if err != nil {
		return self, false, err
	}
	i := slices.IndexFunc(all, func(n api.Node) bool { return n.Self })
	if i < 0 {
		return self, false, errors.New("the agent did not report its node")
	}
	return all[i], !slices.ContainsFunc(all, func(n api.Node) bool { return !n.Self && n.Status != api.NodeRemoved }), nil
}
