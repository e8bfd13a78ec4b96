package main

import (
	"bytes"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"stellar.io/stellar/api"
)

func TestSilentNodes(t *testing.T) {
	t.Parallel()
	r := api.IpamReport{Nodes: []api.IpamNodeCheck{{Node: "a", Checked: 2}, {Node: "b", Error: "no answer"}}}
	if got := silentNodes(r); len(got) != 1 || got[0] != "b (no answer)" {
		t.Errorf("%q", got)
	}
}

func TestReportOfFullClusterFits(t *testing.T) {
	t.Parallel()
	const leases, sample = 1024 * 1024, 100
	leak := api.IpamProblem{
		Kind: "leaked", Node: "worker-1024", Address: netip.MustParseAddr("172.31.255.254"), Message: "no such container", Releasable: true,
		Owner: &api.Owner{Kind: "container", Namespace: "default", Container: strings.Repeat("f", 64), Ifname: "ethstellar0", Created: time.Now()},
	}
	var file bytes.Buffer
	if err := printJSON(&file, reportKind, api.IpamReport{Problems: slices.Repeat([]api.IpamProblem{leak}, sample)}); err != nil {
		t.Fatal(err)
	}
	if size := int64(file.Len()) * leases / sample; size > maxReport {
		t.Errorf("the report has %d bytes, and the limit is %d", size, maxReport)
	}
}
