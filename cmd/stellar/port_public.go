package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/netip"
	"reflect"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/service/publicports"
	"stellar.io/stellar/ipam"
)

var publicPortList = listing[api.PublicPort]{
	name: api.PublicPort.Listen,
	columns: []column[api.PublicPort]{
		{head: "NODE", cell: func(p api.PublicPort) string { return p.Node }},
		{head: "ADDRESS", cell: func(p api.PublicPort) string { return cmp.Or(addressesCell(p.Addresses), "unknown") }},
		{head: "PORT", cell: api.PublicPort.Listen},
		{head: "KIND", cell: func(p api.PublicPort) string { return string(p.Kind) }},
		{head: "ALLOW-FROM", cell: func(p api.PublicPort) string { return string(cmp.Or(p.AllowFrom, ipam.AllowAny)) }},
		{head: "TARGET", cell: api.PublicPort.Destination},
		{head: "TARGET-NODE", cell: func(p api.PublicPort) string { return p.TargetNode }},
		{head: "NETWORK", wide: true, cell: func(p api.PublicPort) string { return p.Network }},
		{head: "EXTERNAL", optional: true, cell: func(p api.PublicPort) string { return p.External }},
		{head: "HIDES-VISITORS", optional: true, cell: func(p api.PublicPort) string { return yesOrEmpty(p.HidesClients) }},
		{head: "INACTIVE", optional: true, cell: func(p api.PublicPort) string { return p.Inactive }},
	},
}

// addressesCell shows the first address of each IP version, and counts the others. A host can have many IPv6 addresses.
func addressesCell(all []netip.Addr) string {
	var shown []string
	for i, a := range all {
		if i == 0 || a.Is4() != all[i-1].Is4() {
			shown = append(shown, a.String())
		}
	}
	if more := len(all) - len(shown); more > 0 {
		shown = append(shown, fmt.Sprintf("+%d", more))
	}
	return strings.Join(shown, ",")
}

// listPublicPorts runs `stellar port ls --public`.
func (a *app) listPublicPorts(ctx context.Context, cl *client.Client, stdout, stderr io.Writer) error {
	view, err := cl.PublicPorts(ctx)
	if err != nil {
		return err
	}
	if a.output == formatJSON {
		return a.printResultJSON(stdout, "PublicPortList", struct {
			api.PublicView
			Complete bool     `json:"complete"`
			Unseen   []string `json:"unseen"`
		}{view, len(view.Gaps) == 0, publicports.Unseen(view)})
	}
	if err := publicPortList.print(a, stdout, view.Items); err != nil {
		return err
	}
	if onlyRows := a.output == formatName || a.noHeaders; !onlyRows {
		printProxies(stdout, view.Items)
		printUnseen(stdout, view)
	}
	a.printProblems(stderr, view.Gaps)
	return nil
}

// printProxies lists the host names behind the ports. Ports that lead to the same routes of one proxy share a list.
func printProxies(w io.Writer, ports []api.PublicPort) {
	ports = slices.DeleteFunc(slices.Clone(ports), func(p api.PublicPort) bool { return p.Proxy == nil })
	for len(ports) > 0 {
		first := ports[0]
		var numbers []string
		var others []api.PublicPort
		for _, p := range ports {
			if !sharesRoutes(first, p) {
				others = append(others, p)
			} else if !slices.Contains(numbers, p.Listen()) {
				numbers = append(numbers, p.Listen())
			}
		}
		fmt.Fprintf(w, "\n%s\n", printable(fmt.Sprintf("Host names behind %s of %s (%s):", strings.Join(numbers, ", "), first.Node, proxyText(first))))
		printRoutes(w, first.Proxy.Routes)
		ports = others
	}
}

func sharesRoutes(a, b api.PublicPort) bool {
	return a.Node == b.Node && proxyText(a) == proxyText(b) && reflect.DeepEqual(a.Proxy, b.Proxy)
}

// proxyText names a port's proxy, such as "Traefik in edge on home".
func proxyText(p api.PublicPort) string {
	text := p.Proxy.Program
	if !strings.EqualFold(text, p.Target) {
		text += " in " + p.Target
	}
	text += " on " + p.TargetNode
	if p.Proxy.Discovery != "" {
		text += ", with the discovery of " + p.Proxy.Discovery
	}
	return text
}

func printUnseen(w io.Writer, view api.PublicView) {
	var private []string
	for _, n := range view.Nodes {
		if len(n.Addresses) == 0 {
			private = append(private, n.Name)
		}
	}
	fmt.Fprintln(w)
	if len(view.Gaps) > 0 {
		fmt.Fprintln(w, "This list is INCOMPLETE; see the warnings.")
	}
	if len(private) > 0 {
		fmt.Fprintf(w, "Ports may be missing, because no public address is known: %s.\n", printable(strings.Join(private, ", ")))
	}
	for _, text := range publicports.Unseen(view) {
		fmt.Fprintf(w, "Stellar cannot see %s.\n", printable(text))
	}
}
