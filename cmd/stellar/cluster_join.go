package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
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
	app       *app
	tokenFile string
	replace   string
	follow    bool
}

func (a *app) clusterJoinCommand() *cobra.Command {
	c := &clusterJoin{app: a}
	cmd := &cobra.Command{
		Use: "join HOST:PORT", Short: "Make this node a member of a cluster",
		Long: "HOST:PORT is the node-to-node address of any server of the cluster; port " + peerPort + " if\n" +
			"none is given. The token, made there with `stellar cluster token create`, is read\n" +
			"from a file or, with -, from standard input: on a command line others would see it.\n" +
			"With --replace the node takes the place and the subnet of a member that is dead; of one\n" +
			"that is alive only with a token that names it (`cluster token create --replace NAME`). A\n" +
			"member whose certificate has expired while it was off joins again with a fresh token,\n" +
			"without --replace: it keeps its subnet and what runs.\n" +
			"On a node that is a member already, it needs no token and adds HOST:PORT to the addresses\n" +
			"of the member that answers there: for a server that has moved. A DNS name is kept as a name.",
		Args: cobra.ExactArgs(1),
	}
	cmd.Flags().StringVar(&c.tokenFile, "token-file", "", "file with the join token; - reads standard input")
	cmd.Flags().StringVar(&c.replace, "replace", "", "name of the member whose place this node takes")
	cmd.Flags().BoolVar(&c.follow, "follow", false, "follow a server instead of being a member of Raft; with a token of role node")
	return a.call(cmd, waitTimeout, c.run)
}

func (c *clusterJoin) run(ctx context.Context, cl *client.Client, args []string, stdout, stderr io.Writer) error {
	address, err := joinAddress(args[0])
	if err != nil {
		return err
	}
	token, err := c.readToken(stderr)
	if err != nil {
		return err
	}
	var got api.Joined
	join := func() (err error) {
		got, err = cl.JoinCluster(ctx, api.JoinSpec{Address: address, Token: token, Replace: c.replace, Follow: c.follow})
		return err
	}
	if token == "" {
		err = join()
	} else {
		err = c.app.resettingRemoved(ctx, cl, join)
	}
	if err != nil {
		return err
	}
	got.Warnings = nonNil(got.Warnings)
	for _, w := range got.Warnings {
		fmt.Fprintf(stderr, "warning: %s\n", printable(w))
	}
	return printObject(c.app, stdout, "Membership", got, got.Cluster, []field{
		{"Cluster", got.Cluster}, {"Node", got.Node}, {"Role", got.Role}, {"Network", prefixCell(got.Network)}, {"Subnet", prefixCell(got.Subnet)},
	})
}

// joinAddress reads HOST:PORT or HOST. It repeats nothing that may be a token.
func joinAddress(arg string) (string, error) {
	if looksLikeToken(arg) {
		return "", api.Errorf(api.CodeInvalid, "that is a token, not HOST:PORT").
			WithHint("put it into a file and name that with --token-file; revoke this one, others may have seen it")
	}
	host, port, err := net.SplitHostPort(arg)
	if err != nil && !strings.ContainsAny(arg, ":[]") {
		host, port, err = arg, peerPort, nil
	}
	if n, e := strconv.ParseUint(port, 10, 16); err != nil || host == "" || e != nil || n == 0 {
		return "", api.Errorf(api.CodeInvalid, "%q is not HOST:PORT", arg)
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
		return "", api.Errorf(api.CodeInvalid, "--token-file names a file, not the token itself").WithHint("revoke this token, others may have seen it")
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
		return "", api.Errorf(api.CodeInvalid, "what --token-file names is empty").WithHint("`stellar cluster token create` on a member makes a token")
	case len(words) > 1:
		return "", api.Errorf(api.CodeInvalid, "what --token-file names does not hold one token alone").
			WithHint("a token is one word that begins with " + tokenPrefix)
	}
	return api.Secret(words[0]), nil
}

func (a *app) clusterLeaveCommand() *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use: "leave", Short: "End the membership of this node, for good",
		Long: "Refused while containers here have addresses, which stopped ones keep until they are\n" +
			"deleted. With --force running containers keep their networks, and the subnet is\n" +
			"quarantined. The last voter cannot leave. A later `stellar cluster join` or\n" +
			"`stellar cluster init` first deletes all that the host has of this cluster.",
		Args: cobra.NoArgs,
	}
	cmd.Flags().BoolVar(&force, "force", false, "even while endpoints run; quarantines the subnet")
	return a.call(cmd, waitTimeout, func(ctx context.Context, cl *client.Client, _ []string, stdout, stderr io.Writer) error {
		self, err := thisNode(ctx, cl)
		if err != nil {
			return err
		}
		warnOfClients(ctx, cl, stderr, self.Name, "will be cut off")
		fate := "becomes free"
		if force {
			fate = "is quarantined, and handed to nobody"
		}
		if err := a.confirm(fmt.Sprintf("leave the cluster for good as node %s: %s", self.Name, subnetFate(self, fate))); err != nil {
			return err
		}
		got, err := cl.LeaveCluster(ctx, force)
		if err != nil {
			return err
		}
		return printRemoval(a, stdout, got)
	})
}

// thisNode returns the node that answers.
func thisNode(ctx context.Context, cl *client.Client) (api.Node, error) {
	all, err := cl.Nodes(ctx)
	if err != nil {
		return api.Node{}, err
	}
	for _, n := range all {
		if n.Self {
			return n, nil
		}
	}
	return api.Node{}, errors.New("the agent does not say which node it is")
}
