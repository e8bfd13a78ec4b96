//go:build release

package web_test

import (
	"fmt"
	"slices"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/testx/chrome"
)

// textsOf returns the visible text of each matching element, on one line.
func textsOf(p *chrome.Page, selector string) (out []string) {
	p.Eval(fmt.Sprintf(`[...document.querySelectorAll(%q)].map((e) => e.innerText.replace(/\s+/g, " "))`, selector), &out)
	return out
}

// TestPageOverview checks the first screen's tiles and public ports on a phone, while a node stops answering and the
// list then fails altogether.
func TestPageOverview(t *testing.T) {
	t.Parallel()
	f := cluster(3, 10)
	base, _ := serve(t, f, "127.0.0.1:0")
	p := open(t, chrome.Start(t, nil, base), base)
	p.Resize(360, 740)
	p.Until(timeout, "the first screen is drawn", drawn["machines"])
	wantEqual(t, "tiles", textsOf(p, ".summary dt"), []string{"Machines", "Services", "Public ports", "Problems"})
	wantEqual(t, "the tile of the public ports", textsOf(p, ".summary .figure")[2], "Public ports 5 forwarded or published")
	wantEqual(t, "ports", textsOf(p, ".public-port"), []string{
		"80/tcpforwarded server 192.0.2.1 → traefik:80 on home Everyone",
		"443/tcpforwarded server 192.0.2.1 → traefik:443 on home Everyone",
		"2222/tcpforwarded server 192.0.2.1 → git:22 on home Only 198.51.100.0/24, 203.0.113.7/32",
		"5001/tcpforwarded server 192.0.2.1 → nas:5001 192.168.1.50, via home Everyone Inactive: the external service nas does not list the port",
		"27015-27020/udppublished server 192.0.2.1, 2001:db8:1234:5678:9abc:def0:1234:5678 → game:27015-27020 on server Everyone",
	})
	wantEqual(t, "host names, once for both ports", textsOf(p, ".routes .host"), []string{"notes.example.com", "notes.example.com", "photos.example.com"})
	wantEqual(t, "middlewares", textsOf(p, ".middlewares"), []string{"sso@file compress", "▲ no middleware", "lan-only"})

	p.Eval(`document.querySelector(".public summary").click(); document.querySelector(".public summary").focus()`, nil)
	f.set(func() {
		f.public.Gaps = []api.CheckFinding{{Message: "the agent of node attic does not answer", Mend: "on node attic: stellar status"}}
	})
	p.Until(timeout, "the gap is shown", has("[aria-labelledby=public-title] .problems", "node attic does not answer"))
	wantEqual(t, "the tile of an incomplete list", textsOf(p, ".summary .figure")[2], "Public ports ≥ 5 the list is incomplete")
	p.Until(timeout, "the closed list stays closed, and keeps the focus", `document.activeElement.matches(".public details:not([open]) summary")`)
	for _, found := range slices.Concat(wrong(p, contrastOfText), wrong(p, sticksOut)) {
		t.Error(found)
	}

	f.set(func() { f.public.Gaps, f.public.Items = nil, []api.PublicPort{{Node: "home", Target: "traefik"}} })
	p.Until(timeout, "a port without an address is shown", `document.querySelector(".public-port")?.innerText.includes("public address unknown")`)
	f.set(func() { f.public.Items = nil })
	p.Until(timeout, "an empty list claims nothing about home", `document.querySelector("main").textContent.includes("No public port is known.")`)
	wantEqual(t, "the tile of an empty list", textsOf(p, ".summary .figure")[2], "Public ports – none is known")

	f.set(func() { f.fail["PublicPorts"] = api.Errorf(api.CodeInternal, "no luck") })
	p.Until(timeout, "the failure replaces the list", `!document.querySelector(".public") && document.querySelector("main").textContent.includes("no luck")`)
	wantEqual(t, "the tile of a failed list", textsOf(p, ".summary .figure")[2], "Public ports – unknown")

	for view, want := range map[string][]string{"map": {"Addresses used"}, "endpoints": {"Endpoints"}, "raft": {"Raft"}, "names": {}} {
		show(p, view)
		wantEqual(t, "tiles of "+view, textsOf(p, ".summary dt"), want)
	}
	if got := p.Problems(); len(got) > 0 {
		t.Errorf("the console says: %s", got)
	}
}

// TestPageIsGreenOnlyIfAllIsKnown follows the first screen of a healthy node while the rest of the cluster changes.
func TestPageIsGreenOnlyIfAllIsKnown(t *testing.T) {
	t.Parallel()
	f := cluster(3, 10)
	f.status.Checks, f.services = f.status.Checks[:2], api.ServiceList{Items: sampleReplicas()}
	base, _ := serve(t, f, "127.0.0.1:0")
	p := open(t, chrome.Start(t, nil, base), base)
	const green, problemsTile = `document.querySelector(".health summary .chip.ok")`, ".summary .figure:last-child"
	p.Until(timeout, "a healthy cluster is green", green+" && "+has(problemsTile, "none found"))

	f.set(func() { f.report.Notes = []string{"node beta: no answer"} })
	p.Until(timeout, "an unknown node is not", "!"+green+" && "+has(problemsTile, "not everything is known")+" && "+has(".problems .warn", "node beta"))

	f.set(func() {
		f.report.Items = []api.CheckFinding{{Node: "beta", Code: "docker-down", Severity: api.SeverityError, Message: "dockerd does not run"}}
	})
	p.Until(timeout, "an error is red", "!"+green+" && "+has(problemsTile+" .err", "listed below")+" && "+has(".problems .err", "docker-down on beta"))
	for _, found := range slices.Concat(wrong(p, contrastOfText), wrong(p, sticksOut), p.Problems()) {
		t.Error(found)
	}
}
