package main

import (
	"context"
	"fmt"
	"io"
	"strconv"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/ipam"
)

func (a *app) ipamCommand() *cobra.Command {
	return group("ipam", "Inspect and manage subnets and IP addresses", "",
		a.ipamLsCommand(), a.ipamShowCommand(), a.ipamReserveCommand(), a.ipamReleaseCommand(), a.ipamCheckCommand())
}

var subnetList = listing[api.Subnet]{
	kind: "SubnetList",
	name: func(s api.Subnet) string { return prefixCell(s.Subnet) },
	columns: []column[api.Subnet]{
		{head: "SUBNET", cell: func(s api.Subnet) string { return prefixCell(s.Subnet) }},
		{head: "NODE", cell: func(s api.Subnet) string { return s.Node }},
		{head: "USED", cell: func(s api.Subnet) string { return strconv.Itoa(s.Used) }},
		{head: "FREE", cell: func(s api.Subnet) string { return strconv.Itoa(s.Free) }},
		{head: "COOLING", cell: func(s api.Subnet) string { return strconv.Itoa(s.Cooling) }},
		{head: "STATE", cell: func(s api.Subnet) string { return s.State }},
		{head: "NETWORK", wide: true, cell: func(s api.Subnet) string { return s.Network }},
		{head: "EPOCH", wide: true, cell: func(s api.Subnet) string { return s.Epoch }},
		{head: "RESERVED", wide: true, cell: func(s api.Subnet) string { return strconv.Itoa(s.Reserved) }},
	},
}

func (a *app) ipamLsCommand() *cobra.Command {
	var fresh freshness
	cmd := &cobra.Command{
		Use: "ls", Aliases: aliases("ls"), Short: "List subnets and their usage", Args: cobra.NoArgs,
		Example: "  stellar ipam ls",
	}
	fresh.add(cmd)
	return a.call(cmd, callTimeout, func(ctx context.Context, cl *client.Client, _ []string, stdout, _ io.Writer) error {
		items, err := fresh.of(cl).Subnets(ctx)
		if err != nil {
			return err
		}
		return subnetList.print(a, stdout, items)
	})
}

func (a *app) ipamShowCommand() *cobra.Command {
	var fresh freshness
	cmd := &cobra.Command{
		Use: "show IP", Short: "Show the owner of an IP address", Args: cobra.ExactArgs(1),
		Example: "  stellar ipam show 10.64.0.2",
	}
	fresh.add(cmd)
	return a.call(cmd, callTimeout, func(ctx context.Context, cl *client.Client, args []string, stdout, _ io.Writer) error {
		ip, err := api.ParseAddress(args[0])
		if err != nil {
			return err
		}
		got, err := fresh.of(cl).Address(ctx, ip)
		if err != nil {
			return err
		}
		return printObject(a, stdout, "Address", got, addrCell(got.Address), []field{
			{"Address", addrCell(got.Address)}, {"State", got.State}, {"Owner", ownerCell(got.Owner)},
			{"Subnet", prefixCell(got.Subnet)}, {"Node", got.Node}, {"Static", yesNo(got.Static)},
			{"Provisional", yesNo(got.Provisional)}, {"Hostname", got.Hostname}, {"Reason", got.Reason}, {"Since", timeCell(got.Since)},
		})
	})
}

// ownerCell writes an owner as people look for it: kind, container, interface.
func ownerCell(o *api.Owner) string {
	if o == nil {
		return ""
	}
	return fmt.Sprintf("%s %s/%s %s", o.Kind, o.Namespace, o.Container, o.Ifname)
}

func (a *app) ipamReserveCommand() *cobra.Command {
	var reason string
	cmd := &cobra.Command{
		Use: "reserve IP|BLOCK", Short: "Exclude an address or block from allocation", Args: cobra.ExactArgs(1),
		Example: "  stellar ipam reserve 10.64.0.50\n" +
			"  stellar ipam reserve 10.65.0.0/16 --reason vpn",
	}
	cmd.Flags().StringVar(&reason, "reason", "", "note to store with the reservation: one line of up to 255 bytes of UTF-8")
	return a.call(cmd, callTimeout, func(ctx context.Context, cl *client.Client, args []string, stdout, _ io.Writer) error {
		target, err := api.ParseTarget(args[0])
		if err != nil {
			return err
		}
		if err := ipam.CheckReason(reason); err != nil {
			return api.Errorf(api.CodeInvalid, "%w", err)
		}
		if err := cl.Reserve(ctx, api.Reservation{Prefix: target, Reason: reason}); err != nil {
			return err
		}
		body := struct {
			Target string `json:"target"`
			Reason string `json:"reason"`
		}{api.TargetText(target), reason}
		return printObject(a, stdout, "Reservation", body, body.Target, []field{{"Reserved", body.Target}, {"Reason", reason}})
	})
}
