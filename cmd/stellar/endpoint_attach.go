package main

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
)

type endpointAttach struct {
	app *app
	refFlags
	network, ip, mac, ifname, hostname string
	mtu                                int
	publish                            []string
}

func (a *app) endpointAttachCommand() *cobra.Command {
	c := &endpointAttach{app: a}
	cmd := &cobra.Command{
		Use: "attach CONTAINER", Short: "Give a running container a network by hand",
		Long: meaningOfContainer + "\n" +
			"It needs no label; what is not said here is taken from its labels, if it has any,\n" +
			"and from the node. The network stays until `stellar endpoint detach`, or until the\n" +
			"container is deleted. With --network, the container keeps its other networks.",
		Args: cobra.ExactArgs(1),
	}
	c.add(cmd)
	f := cmd.Flags()
	f.StringVar(&c.network, "network", "", "add this network (default: those of its labels, or default)")
	f.StringVar(&c.ip, "ip", "", "this address of the node's subnet (default: any)")
	f.StringVar(&c.mac, "mac", "", "this MAC address (default: made from the address)")
	f.StringVar(&c.ifname, "ifname", "", "name of the interface (default eth0, eth1, …, or stellar0, … beside a foreign network)")
	f.StringVar(&c.hostname, "hostname", "", "host name to record and show")
	f.IntVar(&c.mtu, "mtu", 0, "MTU in bytes (default: the node's)")
	f.StringSliceVarP(&c.publish, "publish", "p", nil, "ports of this host that lead to it, such as 8080:80 or 127.0.0.1:5432:5432")
	return a.call(cmd, waitTimeout, c.run)
}

func (c *endpointAttach) run(ctx context.Context, cl *client.Client, args []string, stdout, _ io.Writer) error {
	r, err := c.request(args[0])
	if err != nil {
		return err
	}
	e, err := cl.Attach(ctx, r)
	if err != nil {
		return err
	}
	return endpointList(time.Now(), c.app.output == formatWide).print(c.app, stdout, []api.Endpoint{e})
}

// request reads the flags; the agent judges what they ask for.
func (c *endpointAttach) request(container string) (r api.AttachRequest, err error) {
	r = api.AttachRequest{Ref: c.ref(container), MAC: c.mac, Hostname: c.hostname, MTU: c.mtu, Publish: strings.Join(c.publish, ",")}
	r.Ref.Ifname, r.Ref.Network = c.ifname, c.network
	if c.ip != "" {
		if r.Address, err = api.ParseAddress(c.ip); err != nil {
			return r, err
		}
	}
	if hw, err := net.ParseMAC(c.mac); c.mac != "" && (err != nil || len(hw) != 6) {
		return r, api.Errorf(api.CodeInvalid, "%q is not a MAC address", c.mac)
	}
	const most = 65535
	if c.mtu < 0 || c.mtu > most {
		return r, api.Errorf(api.CodeInvalid, "--mtu %d is not between 0 and %d", c.mtu, most)
	}
	return r, nil
}

// endpointDetachCommand goes on past a container that fails, prints what the others had and
// returns what failed.
func (a *app) endpointDetachCommand() *cobra.Command {
	var refs refFlags
	var ifname, network string
	cmd := &cobra.Command{
		Use: "detach CONTAINER…", Short: "Take the network of containers away",
		Long: "Removes a container's interfaces, or with --network one of them, and prints what\n" +
			"they were. Connections through them end.\n" +
			meaningOfContainer,
		Args: cobra.MinimumNArgs(1), ValidArgsFunction: a.completeEndpoints,
	}
	refs.add(cmd)
	cmd.Flags().StringVar(&network, "network", "", "only this network (default: all)")
	cmd.Flags().StringVar(&ifname, "ifname", "", "only the network of this interface")
	return a.call(cmd, waitTimeout, func(ctx context.Context, cl *client.Client, args []string, stdout, _ io.Writer) error {
		question := strings.TrimSpace("take the network "+cmp.Or(network, ifname)) + " away from " + strings.Join(args, ", ")
		if err := a.confirm(printable(question)); err != nil {
			return err
		}
		done, err := callEach(ctx, args, func(ctx context.Context, arg string) ([]api.Endpoint, error) {
			ref := refs.ref(arg)
			ref.Ifname, ref.Network = ifname, network
			return detach(ctx, cl, ref)
		})
		list := endpointList(time.Now(), a.output == formatWide)
		return errors.Join(err, list.print(a, stdout, slices.Concat(done...)))
	})
}

// detach removes the endpoints that ref names, and returns what they were.
func detach(ctx context.Context, cl *client.Client, ref api.EndpointRef) (were []api.Endpoint, err error) {
	all, err := endpointsOf(ctx, cl, ref)
	if err != nil {
		return nil, err
	}
	for _, d := range all {
		were = append(were, d.Endpoint)
	}
	_, err = cl.Detach(ctx, ref)
	return were, err
}
