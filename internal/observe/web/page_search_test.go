//go:build release

package web_test

import (
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/testx/chrome"
)

// wordsOfRows returns the words in each row of the table with a label, without the figures that are measured or counted.
const wordsOfRows = `(label) => [...document.querySelectorAll("[aria-label='" + label + "'] tbody tr[data-key]")].map((row) => {
  const copy = row.cloneNode(true), words = [];
  copy.querySelectorAll(".numeric, time, .full-cell, [aria-hidden=true]").forEach((e) => e.remove());
  const texts = document.createTreeWalker(copy, NodeFilter.SHOW_TEXT);
  while (texts.nextNode()) words.push(...texts.currentNode.data.replace(/^(and [\d,]+ more|–)$/, "").split(/,? +/));
  return words.filter(Boolean);
})`

// variedCluster has rows with each kind of remark.
func variedCluster() *fake {
	f := cluster(4, 12)
	f.nodes[2].Machine = "dead"
	f.endpoints[0].DockerAddress = netip.MustParseAddr("172.30.0.2")
	f.services.Items, f.services.External = append(f.services.Items, sampleReplicas()...), sampleExternalServices()
	f.services.Items[0].PlainEngine, f.services.Items[3].ServiceLabel = true, "postgres"
	f.forwards = []api.PortForward{{
		Node: "beta", Target: "git", TargetNode: "gamma", Network: "default", Address: netip.MustParseAddr("172.16.8.2"),
		PublishedPort: api.PublishedPort{Protocol: "tcp", HostPort: 2222, ContainerPort: 22, Count: 2, Reach: "anyone", IPv6: true},
		Problem:       &api.CheckFinding{Message: "the container is stopped", Mend: "on node gamma: docker start git", Caveat: api.Caveat{Until: "a reboot"}},
	}}
	f.names[0].Type, f.names[2].Shared = "CNAME", true
	f.routes[1].Path = "tunnel"
	return f
}

// TestPageSearchFindsShownWords compares what the page's script shows in a row with what the server searches.
func TestPageSearchFindsShownWords(t *testing.T) {
	t.Parallel()
	f := variedCluster()
	base, _ := serve(t, f, "127.0.0.1:0")
	p, h := open(t, chrome.Start(t, nil, base), base), handler(t, f)
	for _, table := range []struct{ view, label, path string }{
		{"machines", "machines", "machines"}, {"services", "replicas", "services"}, {"networks", "networks", "networks"},
		{"networks", "grants", "grants"}, {"names", "names", "names"}, {"ports", "ports", "ports"},
		{"endpoints", "endpoints", "endpoints"}, {"map", "nodes", "nodes"}, {"routes", "routes", "routes"},
	} {
		show(p, table.view)
		var shown [][]string
		p.Eval("("+wordsOfRows+`)("`+table.label+`")`, &shown)
		if len(shown) == 0 {
			t.Errorf("the table of %s has no rows", table.label)
		}
		for _, words := range shown {
			var terms []string
			for _, word := range words {
				terms = append(terms, word)
				if get[rows](t, h, "/api/"+table.path+"?q="+url.QueryEscape(strings.Join(terms, " "))).Matched == 0 {
					t.Errorf("%s: the word %q does not find the row %q", table.label, word, words)
					terms = slices.Delete(terms, len(terms)-1, len(terms))
				}
			}
		}
	}

	show(p, "services")
	enter(p, "input[type=search]", "stopped")
	p.Until(timeout, "a typed word leaves its row", `document.querySelectorAll("tr[data-key]").length === 1 && `+has("tr[data-key]", "etcd2"))
}
