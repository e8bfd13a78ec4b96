package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/service/publicports"
)

// announcePort says what a forwarded port will make public, before the port is added. It then asks for consent if a new
// or changed port leads to a proxy, or if that is unknown. An error means that the port must not be added.
//
// If a stored port's target has a successor, announcePort asks whether to pin the port to the successor, and sets spec.Pin.
//
// changes is false for a dry run, and for a port that exists already with the same settings.
func (a *app) announcePort(ctx context.Context, cl *client.Client, spec *api.PortForwardSpec, stderr io.Writer) (changes bool, err error) {
	isCurrent := !spec.DryRun && catchUp(ctx, cl)
	planned, err := planPort(ctx, cl, *spec)
	if err != nil {
		return false, err
	}
	stored := storedPort(ctx, cl, planned)
	lacksTarget := stored.TargetNode == "" && stored.Problem != nil && stored.Problem.Code == cause.PortForward
	isClosed := lacksTarget && spec.Pin == ""
	isReplaced := isClosed && pinToSuccessor(ctx, cl, spec, &planned)
	view, err := cl.PreviewPortForward(ctx, planned)
	if err != nil {
		view.Gaps = []api.CheckFinding{{Message: "cannot tell what the port makes public: " + err.Error(), Mend: "afterwards: stellar port ls --public"}}
	}
	needsConsent := len(view.Gaps) > 0
	for _, port := range view.Items {
		printPortNotice(stderr, port)
		needsConsent = needsConsent || port.Proxy != nil
	}
	if staysClosed := isClosed && !isReplaced && !spec.DryRun; !staysClosed { // The result of the command says why it is closed.
		a.printProblems(stderr, view.Gaps)
	}
	switch {
	case spec.DryRun:
		return false, nil
	case isReplaced:
		return true, a.confirm(printable(fmt.Sprintf("pin port %s to %s in place of %s, which does not run", planned.Listen(), planned.Pin, stored.Pin)))
	case hasSameSettings(stored, planned):
		return !isCurrent, nil
	case !needsConsent:
		return true, nil
	}
	target := planned.Target
	if spec.Pin != "" {
		target = planned.PinnedTo
	}
	return true, a.confirm(printable("forward port " + planned.Listen() + " to " + target))
}

func planPort(ctx context.Context, cl *client.Client, spec api.PortForwardSpec) (api.PortForward, error) {
	spec.DryRun = true
	return cl.AddPortForward(ctx, spec)
}

// pinToSuccessor changes spec and its plan if exactly one other target of the port's name runs where the pinned target ran:
// on its node, and in its network. A namesake elsewhere needs --pin, so that --yes in a script cannot make it public.
func pinToSuccessor(ctx context.Context, cl *client.Client, spec *api.PortForwardSpec, planned *api.PortForward) bool {
	if planned.Pin.Node == "" {
		return false
	}
	moved := *spec
	moved.Network, moved.Pin = planned.Network, planned.Pin.Node
	successor, err := planPort(ctx, cl, moved)
	if err != nil || successor.Container == "" || successor.Pin.IsSame(planned.Pin) {
		return false
	}
	moved.Pin += "/" + successor.Container // The user confirms this container, and no later one.
	*spec, *planned = moved, successor
	return true
}

// storedPort returns the existing port that has the planned port's node and address. The result is zero if there is none,
// and after an error, so that the user is asked.
func storedPort(ctx context.Context, cl *client.Client, planned api.PortForward) api.PortForward {
	existing, _ := cl.PortForwards(ctx, api.PortForwardQuery{})
	for _, f := range existing {
		if f.Node == planned.Node && f.Listen() == planned.Listen() {
			return f
		}
	}
	return api.PortForward{}
}

func hasSameSettings(stored, planned api.PortForward) bool {
	sameTarget := stored.Network == planned.Network && stored.Destination() == planned.Destination() && stored.Pin == planned.Pin
	return sameTarget && stored.AllowFrom == planned.AllowFrom && stored.Masquerade == planned.Masquerade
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
