package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
)

func (a *app) clusterEndReclaimCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "end-reclaim", Short: "Resume subnet allocation after a restore or recovery", Args: cobra.NoArgs,
		Long: "After a restore or recovery, the nodes reclaim their subnets and networks and report\n" +
			"revocations. No new subnet is allocated during that time. Run this command once\n" +
			"`stellar status` shows that every live node has claimed. A node that returns later may\n" +
			"lose its subnets and networks.\n\n" +
			"The command first lists the active clients and grants. Remove any that you revoked after\n" +
			"the backup.",
	}
	return a.call(cmd, waitTimeout, func(ctx context.Context, cl *client.Client, _ []string, stdout, stderr io.Writer) error {
		access, err := a.reportAccess(ctx, cl, stderr)
		if err != nil {
			return err
		}
		if err := a.confirm("end the reclaim phase (unclaimed subnets stay quarantined, and subnet allocation resumes)"); err != nil {
			return err
		}
		g, err := cl.EndReclaim(ctx)
		if err != nil {
			return err
		}
		body := struct {
			Generation uint64 `json:"generation"`
			activeAccess
		}{g, access}
		return printObject(a, stdout, "Generation", body, strconv.FormatUint(g, 10), []field{{"Generation", strconv.FormatUint(g, 10)}})
	})
}

// activeAccess lists the cluster's WireGuard clients, and the grants that allow traffic between networks.
type activeAccess struct {
	Clients []api.Client       `json:"clients"`
	Grants  []api.NetworkGrant `json:"grants"`
}

// reportAccess returns the active clients and grants, and prints them on stderr unless the output is JSON. The user
// should review them, because restoring an old backup can bring back revoked access.
func (a *app) reportAccess(ctx context.Context, cl *client.Client, stderr io.Writer) (activeAccess, error) {
	clients, err := cl.Clients(ctx)
	if err != nil {
		return activeAccess{}, err
	}
	_, grants, err := cl.Networks(ctx)
	if err != nil {
		return activeAccess{}, err
	}
	access := activeAccess{nonNil(clients), nonNil(grants)}
	if a.output == formatJSON {
		return access, nil
	}
	if len(clients) > 0 {
		fmt.Fprintln(stderr, "Active clients (remove one with `stellar client rm NAME`):")
	}
	for _, c := range clients {
		fmt.Fprintf(stderr, "  %s  %s  via %s\n", printable(c.Name), c.Address, printable(c.Via))
	}
	if len(grants) > 0 {
		fmt.Fprintln(stderr, "Active grants (revoke one with `stellar network deny FROM TO`):")
	}
	for _, g := range grants {
		fmt.Fprintf(stderr, "  %s -> %s  %s\n", printable(g.From), printable(g.To), printable(cmp.Or(g.Port, "all ports")))
	}
	if len(clients)+len(grants) == 0 {
		fmt.Fprintln(stderr, "No active clients or grants.")
	}
	return access, nil
}

// warnOfClients prints a warning that lists the WireGuard clients connected through the node. A failure to list the
// clients must not prevent the node's removal, so it is reported only as a warning.
func warnOfClients(ctx context.Context, cl *client.Client, stderr io.Writer, node, fate string) {
	all, err := cl.Clients(ctx)
	if err != nil {
		fmt.Fprintf(stderr, "warning: cannot list the clients of node %s: %s\n", printable(node), printable(err.Error()))
		return
	}
	var names []string
	for _, c := range all {
		if c.Via == node {
			names = append(names, c.Name)
		}
	}
	if len(names) > 0 {
		fmt.Fprintf(stderr, "warning: these clients connect through %s and %s: %s\n", printable(node), fate, printable(strings.Join(names, ", ")))
	}
}
