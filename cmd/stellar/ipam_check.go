package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/input"
	"stellar.io/stellar/internal/base/plural"
)

// reportKind is the kind of the file that `ipam check --report` writes and
// `ipam release --from-report` reads.
const reportKind = "IpamReport"

var problemList = listing[api.IpamProblem]{
	kind: reportKind,
	name: func(p api.IpamProblem) string { return addrCell(p.Address) },
	columns: []column[api.IpamProblem]{
		{head: "ADDRESS", cell: func(p api.IpamProblem) string { return addrCell(p.Address) }},
		{head: "PROBLEM", cell: func(p api.IpamProblem) string { return p.Kind }},
		{head: "NODE", cell: func(p api.IpamProblem) string { return p.Node }},
		{head: "OWNER", cell: func(p api.IpamProblem) string { return ownerCell(p.Owner) }},
		{head: "RELEASABLE", cell: func(p api.IpamProblem) string { return yesNo(p.Releasable) }},
		{head: "MESSAGE", cell: func(p api.IpamProblem) string { return p.Message }},
	},
}

type ipamCheck struct {
	app    *app
	report string
	self   bool
}

func (a *app) ipamCheckCommand() *cobra.Command {
	c := &ipamCheck{app: a}
	cmd := &cobra.Command{
		Use: "check", Short: "Find leaked and inconsistent leases", Args: cobra.NoArgs,
		Long: "Every node compares its leases with its journal, the kernel and containerd. Changes\n" +
			"nothing. Exit code 5 if there is a problem or a node does not answer. PROBLEM is one of:\n\n" +
			"  leaked        the lease's container no longer exists\n" +
			"  doubled       two interfaces or two nodes have the address\n" +
			"  orphaned      an interface has the address, but there is no lease\n" +
			"  forgotten     the lease is replicated, but its node does not know it\n" +
			"  disputed      the journal and the replicated state name different owners\n" +
			"  unreplicated  the lease is missing from the replicated state\n" +
			"  unproven      containerd cannot tell at present whether the container exists\n" +
			"  inconsistent  the replicated state violates an invariant\n\n" +
			"`stellar ipam release` frees leaked addresses. For doubled or orphaned, stop the container\n" +
			"that the command names.",
		Example: "  stellar ipam check\n" +
			"  stellar ipam check --report leaks.json",
	}
	cmd.Flags().BoolVar(&c.self, "this-node", false, "check only this node")
	cmd.Flags().StringVar(&c.report, "report", "", "also write the findings to `FILE`, for ipam release --from-report")
	return a.call(cmd, waitTimeout, c.run)
}

func (c *ipamCheck) run(ctx context.Context, cl *client.Client, _ []string, stdout, _ io.Writer) error {
	c.app.progress().Set("checking the leases on the nodes")
	r, err := cl.CheckIpam(ctx, c.self)
	c.app.progress().Clear()
	if err != nil {
		return err
	}
	r.Nodes = nonNil(r.Nodes)
	r.Problems = nonNil(r.Problems)
	if c.report != "" {
		if err := c.app.writeReport(c.report, r); err != nil {
			return err
		}
	}
	switch {
	case c.app.output == formatJSON:
		err = c.app.printResultJSON(stdout, reportKind, r)
	case len(r.Problems) > 0 || c.app.output == formatName:
		err = problemList.print(c.app, stdout, r.Problems)
	default:
		_, err = fmt.Fprintf(stdout, "%s checked, no problems\n", plural.Count(r.Checked, "lease"))
	}
	silent := silentNodes(r)
	if err != nil || len(r.Problems) == 0 && len(silent) == 0 {
		return err
	}
	found := api.Errorf(api.CodeUnhealthy, "%s in %s", plural.Count(len(r.Problems), "problem"), plural.Count(r.Checked, "lease"))
	if len(silent) > 0 {
		found = api.Errorf(api.CodeUnhealthy, "%w; not checked: %s", found, strings.Join(silent, "; "))
	}
	if releasable(r) > 0 && c.report == "" {
		return found.WithHint("to release leaked leases, run `stellar ipam check --report FILE`, then `stellar ipam release --from-report FILE`")
	}
	return found
}

// silentNodes names the nodes that could not be checked, and why.
func silentNodes(r api.IpamReport) (out []string) {
	for _, n := range r.Nodes {
		if n.Error != "" {
			out = append(out, n.Node+" ("+n.Error+")")
		}
	}
	return out
}

func releasable(r api.IpamReport) int {
	var n int
	for _, p := range r.Problems {
		if p.Releasable {
			n++
		}
	}
	return n
}

// writeReport replaces the file as a whole or not at all.
func (a *app) writeReport(path string, r api.IpamReport) error {
	f, err := a.createForUser(path)
	if err != nil {
		return fmt.Errorf("write report: %w", err)
	}
	defer f.Discard()
	err = printJSON(f, reportKind, r)
	if err == nil {
		err = f.CommitNoSync()
	}
	if err != nil {
		return fmt.Errorf("write report: %w", err)
	}
	return nil
}

// maxReport is the size in bytes of the largest report. It holds a problem for every lease of 1,024 full nodes.
const maxReport = 512 << 20

// readReport reads what writeReport wrote.
func readReport(path string) (api.IpamReport, error) {
	data, err := input.File(path, maxReport)
	if errors.Is(err, input.ErrContent) {
		return api.IpamReport{}, api.Errorf(api.CodeInvalid, "read report: %w", err)
	}
	if err != nil {
		return api.IpamReport{}, fmt.Errorf("read report: %w", err)
	}
	var r struct {
		APIVersion string `json:"apiVersion"`
		Kind       string `json:"kind"`
		api.IpamReport
	}
	if err := json.Unmarshal(data, &r); err != nil {
		at := ""
		if e, ok := errors.AsType[*json.SyntaxError](err); ok {
			at = fmt.Sprintf(" line %d:", 1+bytes.Count(data[:min(int(e.Offset), len(data))], []byte("\n")))
		}
		if len(bytes.TrimSpace(data)) == 0 {
			err = errors.New("the file is empty")
		}
		return api.IpamReport{}, api.Errorf(api.CodeInvalid, "%s is not a report:%s %w", path, at, err).
			WithHint("`stellar ipam check --report FILE` writes one")
	}
	if r.APIVersion != api.Version || r.Kind != reportKind {
		return api.IpamReport{}, api.Errorf(api.CodeInvalid, "%s is not a report of `stellar ipam check --report FILE`", path)
	}
	return r.IpamReport, nil
}
