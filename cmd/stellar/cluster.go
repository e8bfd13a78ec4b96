package main

import (
	"context"
	"io"
	"net/netip"
	"strings"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/ula"
	"stellar.io/stellar/ipam"
)

func (a *app) clusterCommand() *cobra.Command {
	return withSections(group("cluster", "Create, join, configure and back up a cluster", ""),
		titled("Setup", a.clusterInitCommand(), a.clusterJoinCommand(), a.clusterLeaveCommand(), a.clusterTokenCommand(), a.clusterSetCommand()),
		titled("Backup and recovery", a.clusterBackupCommand(), a.clusterRestoreCommand(), a.clusterEndReclaimCommand()))
}

func (a *app) clusterInitCommand() *cobra.Command {
	var networkText, ipv6Prefix string
	var ipv6 bool
	var subnetPrefix int
	var allowFrom ipam.AllowFrom
	cmd := &cobra.Command{
		Use: "init", Short: "Create a cluster with this machine as its first control node", Args: cobra.NoArgs,
		Long: "Run it once, on a machine that all others can reach: with a rented server and machines at\n" +
			"home, that is the server. The host's name becomes the node's name for good, unless the\n" +
			"configuration sets node-name. --network and --subnet-prefix cannot be changed later either.\n" +
			"To change --allow-from later, run `stellar network set default --allow-from SOURCES`.\n\n" +
			"A repeated command with the same values changes nothing; --network auto accepts any range. It\n" +
			"exits with 7 on a worker, or if the cluster has other values.",
		Example: "  stellar cluster init\n" +
			"  stellar cluster init --network 10.80.0.0/12 --subnet-prefix 24",
	}
	f := cmd.Flags()
	f.StringVar(&networkText, "network", "auto", "range of addresses for all containers, or auto for a private /12 that this host and its Docker do not use")
	f.IntVar(&subnetPrefix, "subnet-prefix", api.DefaultSubnetPrefix, "prefix length of each node's subnet")
	addAllowFromFlag(cmd, &allowFrom, allowFromUsage+" (default none)")
	f.BoolVar(&ipv6, "ipv6", false, "give containers IPv6 addresses too")
	f.StringVar(&ipv6Prefix, "ipv6-prefix", "", "with --ipv6: a unique local prefix, such as fd12:3456:789a::/96 (default random)")
	return a.callAt(stageSocket, cmd, waitTimeout, func(ctx context.Context, cl *client.Client, _ []string, stdout, stderr io.Writer) error {
		auto := strings.EqualFold(networkText, "auto")
		network, err := netip.ParsePrefix(networkText)
		if !auto && (err != nil || network != network.Masked()) {
			return api.Errorf(api.CodeInvalid, "invalid --network %s: use auto, or a prefix like 10.80.0.0/12", networkText)
		}
		if subnetPrefix <= 0 || subnetPrefix > max(network.Addr().BitLen(), 32) {
			return api.Errorf(api.CodeInvalid, "--subnet-prefix %d is not a valid prefix length", subnetPrefix)
		}
		spec := api.ClusterSpec{Network: network, AutoNetwork: auto, SubnetPrefix: subnetPrefix, AllowFrom: allowFrom, IPv6: ipv6}
		if f.Changed("ipv6-prefix") {
			if spec.IPv6Prefix, err = parseIPv6Prefix(ipv6Prefix, ipv6); err != nil {
				return err
			}
		}
		var got api.Cluster
		err = a.resettingRemoved(ctx, cl, func() (err error) {
			got, err = cl.InitCluster(ctx, spec)
			return err
		})
		if err != nil {
			return err
		}
		if !got.Changed {
			noteUnchanged(stderr, "this node belongs to a cluster with these settings already")
		}
		if closed := closedPortWarning(ctx, cl); closed != "" {
			a.warn("%s", closed)
		}
		fields := []field{{"Cluster", got.Cluster}, {"Node", got.Node}, {"Network", got.Network.String()}, {"Subnet", prefixCell(got.Subnet)}}
		if f.Changed("allow-from") || a.output != formatTable {
			fields = append(fields, field{"Allow from", string(got.AllowFrom)})
		}
		return printObject(a, stdout, "Cluster", got, got.Cluster, withField(fields, "IPv6 prefix", prefixCell(got.IPv6Prefix)))
	})
}

// parseIPv6Prefix reads the flag --ipv6-prefix.
func parseIPv6Prefix(text string, ipv6 bool) (netip.Prefix, error) {
	if !ipv6 {
		return netip.Prefix{}, api.Errorf(api.CodeInvalid, "--ipv6-prefix needs --ipv6")
	}
	p, err := ula.Parse(text)
	if err != nil {
		return netip.Prefix{}, api.Errorf(api.CodeInvalid, "%w", err)
	}
	return p.Prefix(), nil
}
