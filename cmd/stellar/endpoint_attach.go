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
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/ipam"
)

type endpointAttach struct {
	app *app
	refFlags
	network, ip, mac, ifname, hostname string
	mtu                                int
	publish                            []string
	dryRun                             bool
}

func (a *app) endpointAttachCommand() *cobra.Command {
	c := &endpointAttach{app: a}
	cmd := &cobra.Command{
		Use: "attach CONTAINER", Short: "Attach a running container to a network", Args: cobra.ExactArgs(1),
		Long: "The container needs no label. Options that you omit come from its labels, or else from\n" +
			"the node's defaults. With --network, the container keeps its other networks. The endpoint\n" +
			"lasts until `stellar endpoint detach`, or until the container is deleted. If the network has\n" +
			"discovery, the command says so and asks first.\n\n" +
			"If you repeat the command, it changes the options that you name and keeps the others. To reset\n" +
			"them, detach the container first. -p replaces an earlier -p, and a label's port at the same host\n" +
			"port. A new --ip, --mac, --ifname or --mtu applies when the container restarts.\n\n" + meaningOfContainer,
		Example: "  stellar endpoint attach web\n" +
			"  stellar endpoint attach web --network staging -p 8080:80",
	}
	c.add(cmd)
	f := cmd.Flags()
	f.StringVar(&c.network, "network", "", "network to attach (default: the networks in the container's labels, or 'default')")
	f.StringVar(&c.ip, "ip", "", "IP address from this node's subnet (default: any free address)")
	f.StringVar(&c.mac, "mac", "", "MAC address (default: derived from the IP address)")
	f.StringVar(&c.ifname, "ifname", "", "name of the interface (default eth0, eth1, …, or stellar0, … beside a foreign network)")
	f.StringVar(&c.hostname, "hostname", "", "host name to record and show")
	f.IntVar(&c.mtu, "mtu", 0, "MTU in bytes (default: the node's)")
	f.StringSliceVarP(&c.publish, "publish", "p", nil, "publish a container port on the host, such as 8080:80 or 127.0.0.1:5432:5432")
	f.BoolVar(&c.dryRun, "dry-run", false, "only say whether discovery would show the container to proxies")
	return a.call(cmd, waitTimeout, c.run)
}

func (c *endpointAttach) run(ctx context.Context, cl *client.Client, args []string, stdout, _ io.Writer) error {
	r, err := c.request(args[0])
	if err != nil {
		return err
	}
	if err := c.approveExposure(ctx, cl, args[0]); err != nil {
		return err
	}
	if c.dryRun && c.app.output == formatJSON {
		return endpointList(time.Now(), false).print(c.app, stdout, nil)
	}
	if c.dryRun {
		return nil
	}
	ref := r.Ref
	ref.Ifname = ""                    // The request may rename the interface.
	before, _ := cl.Endpoint(ctx, ref) // After an error it is not up, as before a first attach.
	e, err := cl.Attach(ctx, r)
	if err != nil {
		return err
	}
	if before.Up() && before.Network == e.Network {
		after, _ := cl.Endpoint(ctx, e.Ref())
		c.warnOfDeferred(args[0], r, before)
		c.warnOfDropped(args[0], before, after)
	}
	return endpointList(time.Now(), c.app.output == formatWide).print(c.app, stdout, []api.Endpoint{e})
}

// warnOfDeferred names the options of a repeated attach that cannot change on the interface of a running container.
func (c *endpointAttach) warnOfDeferred(container string, r api.AttachRequest, before api.EndpointDetail) {
	var kept []string
	if r.Address.IsValid() && r.Address != before.Address {
		kept = append(kept, "the address "+before.Address.String())
	}
	if mac, err := net.ParseMAC(r.MAC); err == nil && mac.String() != before.MAC {
		kept = append(kept, "the MAC address "+before.MAC)
	}
	if r.Ref.Ifname != "" && r.Ref.Ifname != before.Ifname {
		kept = append(kept, "the interface name "+before.Ifname)
	}
	if r.MTU != 0 && r.MTU != before.MTU {
		kept = append(kept, "its MTU")
	}
	if len(kept) > 0 {
		c.app.warn("%s keeps %s until it restarts; for a change now, which cuts its connections: `stellar endpoint detach %[1]s --network %[3]s`, "+
			"and attach it again with all options", container, strings.Join(kept, " and "), before.Network)
	}
}

// warnOfDropped names the ports that a repeated attach has taken away.
func (c *endpointAttach) warnOfDropped(container string, before, after api.EndpointDetail) {
	if !after.Up() {
		return
	}
	closed := slices.DeleteFunc(before.Ports, func(p api.PublishedPort) bool { return slices.Contains(after.Ports, p) })
	if len(closed) > 0 {
		c.app.warn("%s no longer publishes %s", container, portsCell(closed))
	}
}

// approveExposure announces that discovery will show the container. It asks, unless this is a dry run.
// Without --network, the container's labels select the networks. Only the agent reads these labels, so every network
// with discovery counts.
func (c *endpointAttach) approveExposure(ctx context.Context, cl *client.Client, container string) error {
	networks, _, err := cl.Networks(ctx)
	if err != nil {
		return err
	}
	exposure := engine.Exposure{}
	for _, n := range networks {
		switch {
		case !n.Discovery:
		case !c.dryRun && c.isAttached(ctx, cl, container, n.Name): // Discovery already shows the container.
		case c.network == n.Name:
			exposure[n.Name] = []string{container}
		case c.network == "" && n.Name == ipam.DefaultNetwork:
			exposure[n.Name] = []string{container + " (unless its labels select only other networks)"}
		case c.network == "":
			exposure[n.Name] = []string{container + " (if its labels select this network)"}
		}
	}
	env := c.app.engineEnv()
	actions := exposure.Announce(env)
	if !c.dryRun {
		return env.ConfirmAll(actions)
	}
	if len(actions) == 0 {
		env.Say("%s would join no network with discovery.", container)
	}
	return nil
}

// isAttached reports whether the container has a working endpoint in the network.
func (c *endpointAttach) isAttached(ctx context.Context, cl *client.Client, container, network string) bool {
	ref := c.ref(container)
	ref.Network = network
	e, err := cl.Endpoint(ctx, ref)
	return err == nil && e.Up()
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
		Use: "detach CONTAINER…", Short: "Detach containers from their networks", Args: cobra.MinimumNArgs(1), ValidArgsFunction: a.completeEndpoints,
		Long: "Removes all of a container's interfaces, or only one with --network or --ifname, and\n" +
			"prints them. Connections through those interfaces are cut.\n\n" + meaningOfContainer,
		Example: "  stellar endpoint detach web\n" +
			"  stellar endpoint detach web --network staging",
	}
	refs.add(cmd)
	cmd.Flags().StringVar(&network, "network", "", "detach only from this network (default: all)")
	cmd.Flags().StringVar(&ifname, "ifname", "", "detach only this interface")
	return a.call(cmd, waitTimeout, func(ctx context.Context, cl *client.Client, args []string, stdout, _ io.Writer) error {
		refOf := func(arg string) api.EndpointRef {
			ref := refs.ref(arg)
			ref.Ifname, ref.Network = ifname, network
			return ref
		}
		err := a.precheck(func() error {
			found, err := callEach(ctx, args, func(ctx context.Context, arg string) (api.EndpointDetail, error) { return cl.Endpoint(ctx, refOf(arg)) })
			if len(found) > 0 {
				return nil
			}
			return err
		})
		if err != nil {
			return err
		}
		question := strings.TrimSpace("detach the network "+cmp.Or(network, ifname)) + " from " + strings.Join(args, ", ")
		if err := a.confirm(printable(question)); err != nil {
			return err
		}
		done, err := callEach(ctx, args, func(ctx context.Context, arg string) ([]api.Endpoint, error) {
			return detach(ctx, cl, refOf(arg))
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
