package main

import (
	"testing"

	"stellar.io/stellar/api"
)

func TestSilentNodes(t *testing.T) {
	t.Parallel()
	r := api.IpamReport{Nodes: []api.IpamNodeCheck{{Node: "a", Checked: 2}, {Node: "b", Error: "no answer"}}}
	if got := silentNodes(r); len(got) != 1 || got[0] != "b (no answer)" {
		t.Errorf("%q", got)
	}
}
