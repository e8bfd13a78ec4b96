package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/service/publicports"
)

// announcePort says what a forwarded port will make public, before the port is added. It then asks for consent if a new
// or changed port leads to a proxy, or if that is unknown. An error means that the port must not be added.
//
// changes is false for a dry run, and for a port that exists already with the same settings.
func (a *app) announcePort(ctx context.Context, cl *client.Client, spec api.PortForwardSpec, stderr io.Writer) (changes bool, err error) {
	isDryRun := spec.DryRun
	isCurrent := !isDryRun && catchUp(ctx, cl)
	spec.DryRun = true
	planned, err := cl.AddPortForward(ctx, spec)
	if err != nil {
		return false, err
	}
	view, err := cl.PreviewPortForward(ctx, planned)
	if err != nil {
		view.Gaps = []api.CheckFinding{{Message: "cannot tell what the port makes public: " + err.Error(), Mend: "afterwards: stellar port ls --public"}}
	}
	needsConsent := len(view.Gaps) > 0
	for _, port := range view.Items {
		printPortNotice(stderr, port)
		needsConsent = needsConsent || port.Proxy != nil
	}
	a.printProblems(stderr, view.Gaps)
	if isDryRun {
		return false, nil
	}
	if isForwarded(ctx, cl, planned) {
		return !isCurrent, nil
	}
	if !needsConsent {
		return true, nil
	}
	target := planned.Target
	if spec.Pin != "" {
		target = planned.PinnedTo
	}
	return true, a.confirm(printable("forward port " + planned.Listen() + " to " + target))
}

// isForwarded reports whether the planned port already exists with the same settings. After an error it returns false,
// so that the user is asked.
func isForwarded(ctx context.Context, cl *client.Client, planned api.PortForward) bool {
	existing, err := cl.PortForwards(ctx, api.PortForwardQuery{})
	return err == nil && slices.ContainsFunc(existing, func(f api.PortForward) bool {
		samePort := f.Node == planned.Node && f.Listen() == planned.Listen()
		sameTarget := f.Network == planned.Network && f.Destination() == planned.Destination() && f.Pin == planned.Pin
		return samePort && sameTarget && f.AllowFrom == planned.AllowFrom && f.Masquerade == planned.Masquerade
	})
}

func printPortNotice(w io.Writer, p api.PublicPort) {
	clients := "everyone on the internet"
	switch {
	case p.AllowFrom != "":
		clients = string(p.AllowFrom)
	case len(p.Addresses) == 0:
		clients = "everyone who reaches " + p.Node
	}
	target := p.Destination()
	if p.External != "" && p.External != api.ExternalHost {
		target += " (the LAN device " + p.External + ")"
	}
	fmt.Fprintln(w, printable(fmt.Sprintf("Port %s of %s opens %s to %s.", p.Listen(), p.Node, target, clients)))
	if p.HidesClients {
		fmt.Fprintln(w, printable(p.Target+" sees a private address in place of each visitor's."))
	}
	switch {
	case p.Proxy != nil:
		fmt.Fprintln(w, printable(proxyText(p)+" serves these host names there, whether or not they have a public DNS record:"))
		printRoutes(w, p.Proxy.Routes)
		fmt.Fprintln(w, "The routes that you add later become public too.")
	case publicports.MayBeUnknownProxy(p):
		fmt.Fprintln(w, printable("If "+p.Target+" is a reverse proxy, that includes each of its sites, whether or not it has a public DNS record."))
	}
}

// printRoutes lists a proxy's host names with their middlewares. The notices of `port add` and of discovery share it
// with `port ls --public`.
func printRoutes(w io.Writer, routes []api.ProxyRoute) {
	if len(routes) == 0 {
		fmt.Fprintln(w, "  none found")
		return
	}
	tw := tabwriter.NewWriter(w, 0, 0, 3, ' ', 0)
	fmt.Fprintln(tw, "  HOST\tMIDDLEWARES\tROUTER\tCONTAINER")
	for _, r := range routes {
		host, router, container := r.Host, r.Router, none
		if r.Conditional {
			host += " (some requests)"
		}
		if r.Refused {
			host += " (refused)"
		}
		if r.Protocol != "http" {
			router += " (" + r.Protocol + ")"
		}
		if r.Container != "" {
			container = r.Container + " on " + r.Node
		}
		middlewares := cmp.Or(strings.Join(r.Middlewares, ","), "none")
		fmt.Fprintf(tw, "  %s\t%s\t%s\t%s\n", printable(host), printable(middlewares), printable(router), printable(container))
	}
	_ = tw.Flush() // Like the lines around it, the list ignores a failed write.
}
