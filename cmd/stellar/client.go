package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes/tunnel"
)

func (a *app) clientCommand() *cobra.Command {
	return group("client", "Manage WireGuard clients (laptops and phones)", "", a.clientAddCommand(), a.clientLsCommand(), a.clientRmCommand())
}

type clientAdd struct {
	app      *app
	via      string
	endpoint string
	qr       bool
}

func (a *app) clientAddCommand() *cobra.Command {
	c := &clientAdd{app: a}
	cmd := &cobra.Command{
		Use: "add NAME", Short: "Add a client and print its WireGuard configuration", Args: cobra.ExactArgs(1),
		Long: "Prints only the WireGuard configuration. Save it: it holds the only copy of the private\n" +
			"key. The client connects to one node, and has an address in the network default.\n" +
			"It reaches that network, the networks that a grant opens to it, and the programs\n" +
			"and published ports of every machine. The command lists them on standard error.\n\n" +
			"AllowedIPs lists the cluster's range and the existing networks outside it. If you later\n" +
			"create a network outside that range, add its prefix to AllowedIPs.\n\n" +
			"On a Linux laptop, save the configuration as /etc/wireguard/stellar.conf, and type\n" +
			"`sudo wg-quick up stellar`. Some distributions let wg-quick read no other directory.\n" +
			"wg-quick needs resolvconf for the DNS line. Without resolvconf, delete that line:\n" +
			"addresses still work, and `dig @ADDRESS NAME.default.stellar.internal` resolves names, with the\n" +
			"address from the deleted line.\n\n" +
			"A client sends all DNS queries to its node. To give one client a DNS server at home instead,\n" +
			"add that server to a network, grant its ports 53 and 53/udp, and write its address into the\n" +
			"DNS line. That client then loses the cluster's names.",
		Example: "  stellar client add laptop >wg.conf  # on the laptop: /etc/wireguard/stellar.conf\n" +
			"  stellar client add phone --qr",
	}
	cmd.Flags().StringVar(&c.via, "via", "", "node that the client connects to (default: a node with a public address)")
	cmd.Flags().StringVar(&c.endpoint, "endpoint", "", "HOST:PORT that the client dials, if it differs from the node's address in the cluster")
	cmd.Flags().BoolVar(&c.qr, "qr", false, "print a QR code for the WireGuard mobile app")
	return a.call(cmd, callTimeout, c.run)
}

func (c *clientAdd) run(ctx context.Context, cl *client.Client, args []string, stdout, stderr io.Writer) error {
	if c.endpoint != "" && !hostPort(c.endpoint) {
		return api.Errorf(api.CodeInvalid, "--endpoint %q is not HOST:PORT", c.endpoint)
	}
	if err := protectSecretOutput(stdout); err != nil {
		return err
	}
	private, err := tunnel.NewKey()
	if err != nil {
		return err
	}
	public, err := private.Public()
	if err != nil {
		return err
	}
	access, err := cl.AddClient(ctx, api.ClientSpec{Name: args[0], Key: public, Via: c.via})
	if err != nil {
		return err
	}
	at := cmp.Or(c.endpoint, access.Endpoint.String())
	if err := c.print(stdout, access, wireguardConfig(access, private, at)); err != nil {
		// What nobody has read is of no use, and would keep the name.
		_, undone := cl.RemoveClient(ctx, access.Name)
		return api.Errorf(api.CodeInternal, "client %s was not added: cannot write its configuration: %w", access.Name, cmp.Or(undone, err))
	}
	fmt.Fprintf(stderr, "Client %s has address %s and connects to node %s at %s (UDP).\n", access.Name, access.Address, access.Via, at)
	printClientReach(ctx, cl, access.Name, stderr)
	if access.DNS.IsValid() && !c.qr {
		fmt.Fprintln(stderr, "On Linux, wg-quick needs resolvconf for the DNS line (package openresolv or systemd-resolved).")
	}
	if c.endpoint == "" && access.Endpoint.Addr().IsPrivate() {
		fmt.Fprintln(stderr, "That is a private address. To connect from elsewhere, forward a UDP port to it and pass --endpoint HOST:PORT.")
	}
	return nil
}

func hostPort(s string) bool {
	host, port, err := net.SplitHostPort(s)
	n, bad := strconv.ParseUint(port, 10, 16)
	return err == nil && bad == nil && n > 0 && host != "" && !strings.ContainsAny(host, " \t\r\n")
}

func (c *clientAdd) print(stdout io.Writer, a api.ClientAccess, config string) error {
	switch {
	case c.qr:
		code, err := qrText(config)
		if err != nil {
			return err
		}
		_, err = io.WriteString(stdout, code)
		return err
	case c.app.output == formatJSON:
		return printJSON(stdout, "Client", struct {
			api.Client
			Config string `json:"config"`
		}{a.Client, config})
	}
	_, err := io.WriteString(stdout, config)
	return err
}

func clientList(now time.Time) listing[api.Client] {
	return listing[api.Client]{
		kind: "ClientList",
		name: func(c api.Client) string { return c.Name },
		columns: []column[api.Client]{
			{head: "NAME", cell: func(c api.Client) string { return c.Name }},
			{head: "ADDRESS", cell: func(c api.Client) string { return addrCell(c.Address) }},
			{head: "VIA", cell: func(c api.Client) string { return c.Via }},
			{head: "HANDSHAKE", cell: func(c api.Client) string { return cmp.Or(c.Silent, ageCell(now, c.Handshake)) }},
		},
	}
}

func (a *app) clientLsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "ls", Aliases: aliases("ls"), Short: "List clients", Args: cobra.NoArgs,
		Long: "HANDSHAKE is the age of the last WireGuard handshake; a connected client makes one every\n" +
			"two minutes. VIA is the node that the client connects to. Removing that node also removes\n" +
			"the client.",
	}
	return a.call(cmd, callTimeout, func(ctx context.Context, cl *client.Client, _ []string, stdout, _ io.Writer) error {
		items, err := cl.Clients(ctx)
		if err != nil {
			return err
		}
		return clientList(time.Now()).print(a, stdout, items)
	})
}

func (a *app) clientRmCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "rm NAME", Aliases: aliases("rm"), Short: "Remove a client and cut its open connections", Args: cobra.ExactArgs(1), ValidArgsFunction: a.completeClients,
		Example: "  stellar client rm laptop",
	}
	return a.call(cmd, callTimeout, func(ctx context.Context, cl *client.Client, args []string, stdout, _ io.Writer) error {
		c, err := cl.RemoveClient(ctx, args[0])
		if err != nil {
			return err
		}
		return printObject(a, stdout, "Client", c, c.Name, []field{{"Name", c.Name}, {"Address", addrCell(c.Address)}, {"Via", c.Via}})
	})
}

// completeClients offers the names of the clients as the first argument.
func (a *app) completeClients(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return complete(a, cmd, (*client.Client).Clients, func(c api.Client) string { return c.Name })
}

// noteOutsideRange says what knows only the cluster's range, if a new network lies outside it:
// Stellar cannot change the configuration of a client or a firewall.
func noteOutsideRange(ctx context.Context, cl *client.Client, prefix netip.Prefix, stderr io.Writer) {
	networks, _, _ := cl.Networks(ctx) // the network exists: a missing note must not fail the command
	i := slices.IndexFunc(networks, func(n api.Network) bool { return n.Name == ipam.DefaultNetwork })
	if i < 0 || networks[i].Subnet.Overlaps(prefix) {
		return
	}
	places := "any firewall rules and routes that name that range"
	if clients, err := cl.Clients(ctx); err != nil || len(clients) > 0 {
		places = "the AllowedIPs of existing clients, and to " + places
	}
	fmt.Fprintf(stderr, "%s is outside the cluster's range %s: add it to %s.\n", prefix, networks[i].Subnet, places)
}
