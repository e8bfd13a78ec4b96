package main

import (
	"context"
	"io"
	"net/netip"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
)

func (a *app) clusterCommand() *cobra.Command {
	return group("cluster", "Make, join, leave, back up and restore a cluster", "",
		a.clusterInitCommand(), a.clusterJoinCommand(), a.clusterLeaveCommand(), a.clusterTokenCommand(), a.clusterSetCommand(), a.clusterEndReclaimCommand(),
		a.clusterBackupCommand(), a.clusterRestoreCommand())
}

type clusterInit struct {
	app          *app
	network      string
	subnetPrefix int
	allowFrom    ipam.AllowFrom
	chosen       func(flag string) bool // the operator has typed it
}

func (a *app) clusterInitCommand() *cobra.Command {
	c := &clusterInit{app: a}
	cmd := &cobra.Command{
		Use: "init", Short: "Make a new cluster with this node as its first member", Args: cobra.NoArgs,
		Long: "Makes a new cluster, once. --network and --subnet-prefix hold for the life of the cluster;\n" +
			"`stellar network set default --allow-from SOURCES` changes the allowed sources.",
	}
	f := cmd.Flags()
	c.chosen = f.Changed
	f.StringVar(&c.network, "network", "172.16.0.0/12", "address space of all containers")
	f.IntVar(&c.subnetPrefix, "subnet-prefix", 22, "prefix length of the subnet of each node")
	addAllowFromFlag(cmd, &c.allowFrom, allowFromUsage+" (default private)")
	return a.attach(cmd, c, waitTimeout)
}

func (c *clusterInit) Run(ctx context.Context, _ []string, stdout, _ io.Writer) error {
	network, err := netip.ParsePrefix(c.network)
	if err != nil || network != network.Masked() {
		return api.Errorf(api.CodeInvalid, "--network %s is not a block like 172.16.0.0/12", c.network)
	}
	if c.subnetPrefix <= 0 || c.subnetPrefix > network.Addr().BitLen() {
		return api.Errorf(api.CodeInvalid, "--subnet-prefix %d is not the length of a prefix", c.subnetPrefix)
	}
	cl, err := c.app.dial()
	if err != nil {
		return err
	}
	defer cl.Close()
	spec := api.ClusterSpec{SubnetPrefix: c.subnetPrefix, AllowFrom: c.allowFrom}
	if c.chosen("network") {
		spec.Network = network
	}
	var got api.Cluster
	err = c.app.resettingRemoved(ctx, cl, func() (err error) {
		got, err = cl.InitCluster(ctx, spec)
		return err
	})
	if err != nil {
		return err
	}
	return printObject(c.app, stdout, "Cluster", got, got.Cluster, []field{
		{"Cluster", got.Cluster}, {"Node", got.Node}, {"Network", got.Network.String()}, {"Subnet", prefixCell(got.Subnet)},
		{"Allow from", string(got.AllowFrom)},
	})
}
