package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/network/dns/control"
	"stellar.io/stellar/internal/network/dns/zone"
)

func (a *app) dnsCommand() *cobra.Command {
	return group("dns", "List, query and set DNS names",
		"Containers reach each other as NAME or NAME.NETWORK.stellar.internal. Each node runs a DNS\n"+
			"server, which keeps answering while the agent is down.",
		a.dnsLsCommand(), a.dnsQueryCommand(), a.dnsSetCommand(), a.dnsRmCommand(), a.dnsServeCommand())
}

// names returns a client of this node's DNS server.
func (a *app) names() (*control.Client, error) {
	address, err := a.agentAddress()
	if err != nil {
		return nil, err
	}
	return control.NewClient(control.SocketOf(strings.TrimPrefix(address, "unix://"))), nil
}

// noDNS says what an error of the DNS server's socket means.
func noDNS(err error) error {
	if err == nil || errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return api.Errorf(api.CodeUnreachable, "the DNS server of this node does not answer: %w", err).
		WithHint("the agent starts the DNS server: check the agent with `stellar status`")
}

var nameList = listing[zone.Entry]{
	kind: "NameList",
	name: func(e zone.Entry) string { return e.Name },
	columns: []column[zone.Entry]{
		{head: "NAME", cell: func(e zone.Entry) string { return e.Name }},
		{head: "TYPE", cell: func(e zone.Entry) string { return e.Type }},
		{head: "VALUE", cell: func(e zone.Entry) string { return e.Value }},
		{head: "NODE", cell: func(e zone.Entry) string { return e.Node }},
		{head: "STATE", cell: func(e zone.Entry) string {
			state := e.State
			if e.Shared {
				state += ", shared"
			}
			if e.Namespace != "" {
				state += ", in namespace " + e.Namespace
			}
			return state
		}},
		{head: "SOURCE", wide: true, cell: func(e zone.Entry) string { return e.Source }},
		{head: "CONTAINER", wide: true, cell: func(e zone.Entry) string { return e.Container }},
	},
}

func (a *app) dnsLsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "ls", Aliases: aliases("ls"), Short: "List DNS names", Args: cobra.NoArgs,
		Long: "STATE is \"answered\", or the reason why the address is left out of answers: \"not ready\",\n" +
			"\"draining\", \"machine does not answer\", \"hidden by local container\" or \"ambiguous name\".\n" +
			"A remote name is hidden if a local container has it too, even a stopped one. It is ambiguous\n" +
			"if several unrelated containers have an equal claim to it. A shared name resolves to several\n" +
			"containers. Only its own containerd namespace, hosts and laptops resolve a name.\n\n" +
			"A record under your own domain has no address while its \"target is not running\", and\n" +
			"leaves the name public while its \"last label names a network\".",
	}
	return a.attach(cmd, callTimeout, func(ctx context.Context, _ []string, stdout, stderr io.Writer) error {
		a.askReplicaState(ctx)
		cl, err := a.names()
		if err != nil {
			return err
		}
		defer cl.Close()
		items, err := cl.Entries(ctx)
		if err != nil {
			return noDNS(err)
		}
		err = nameList.print(a, stdout, items)
		if a.output != formatJSON && a.output != formatName {
			a.noteNamesWithoutAddress(stderr, items)
		}
		return err
	})
}

// noteNamesWithoutAddress says why some clients get no address for a listed name.
func (a *app) noteNamesWithoutAddress(stderr io.Writer, entries []zone.Entry) {
	var notes []string
	for _, e := range entries {
		if note := e.Problem + "; " + e.Fix; e.Problem != "" && !slices.Contains(notes, note) {
			notes = append(notes, note)
		}
	}
	isForeign := func(e zone.Entry) bool { return e.Namespace != "" }
	if slices.ContainsFunc(entries, isForeign) {
		notes = append(notes, "a container resolves only the names of its own namespace; "+
			"`stellar dns set NAME NAME.NETWORK` on a control node gives a name to all namespaces")
	}
	for _, note := range notes {
		fmt.Fprintln(stderr, "note: "+printableFix(a.renderHint(note)))
	}
}

// dnsAnswer is one record of an answer.
type dnsAnswer struct {
	Name  string `json:"name"`
	Type  string `json:"type"`
	Value string `json:"value"`
}

var answerList = listing[dnsAnswer]{
	kind: "AnswerList",
	name: func(r dnsAnswer) string { return r.Value },
	columns: []column[dnsAnswer]{
		{head: "NAME", cell: func(r dnsAnswer) string { return r.Name }},
		{head: "TYPE", cell: func(r dnsAnswer) string { return r.Type }},
		{head: "VALUE", cell: func(r dnsAnswer) string { return r.Value }},
	},
}
