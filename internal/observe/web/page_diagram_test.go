//go:build release

package web_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/chromedp/chromedp/kb"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/observe/web"
	"stellar.io/stellar/internal/testx/chrome"
	"stellar.io/stellar/routes"
)

// collisions finds machines and labels that cover each other or leave the diagram.
const collisions = `() => {
  const frame = document.querySelector(".diagram").getBoundingClientRect();
  const all = [...document.querySelectorAll(".machine, .line-label")].map((e) => [e.innerText, e.getBoundingClientRect()]);
  return all.flatMap(([a, r], i) => [
    ...(r.left < frame.left - 1 || r.right > frame.right + 1 || r.top < frame.top - 1 || r.bottom > frame.bottom + 1 ? [a + " leaves the diagram"] : []),
    ...all.slice(0, i).filter(([, s]) => r.left < s.right && s.left < r.right && r.top < s.bottom && s.top < r.bottom).map(([b]) => a + " covers " + b),
  ]);
}`

// TestPageDiagram: clusters of several shapes are drawn whole, on a desktop and on a phone.
func TestPageDiagram(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name                     string
		public, nodes, home      int // home: nodes in each LAN behind a NAT
		desktopLines, phoneLines int
	}{
		{"one", 1, 1, 1, 0, 0},
		{"two", 1, 2, 1, 1, 1},
		{"two-public", 2, 2, 1, 1, 1},
		{"five-sites", 3, 7, 2, 10, 0},
		{"three-sites", 1, 50, 25, 3, 3},
		{"fifty-sites", 40, 50, 1, 0, 0},
	}
	bases := make([]string, len(tests))
	for i, tt := range tests {
		f := cluster(tt.nodes, 0)
		for i, n := range f.nodes {
			if n.Status == api.NodeRemoved { // it would not be drawn
				f.nodes[i].Status = api.NodeReady
			}
		}
		f.addSites(tt.home)
		for _, n := range f.nodes[1:tt.public] {
			f.topology.Members[n.ID] = web.Member{Side: routes.Side{LAN: n.ID, Tunnels: true}}
		}
		bases[i], _ = serve(t, f, "127.0.0.1:0")
	}
	b := chrome.Start(t, nil, bases...)
	for i, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			p := open(t, b, bases[i])
			show(p, "machines")
			for width, lines := range map[int64]int{1280: tt.desktopLines, 360: tt.phoneLines} {
				p.Resize(width, 900)
				p.Until(timeout, "all machines and lines", fmt.Sprintf(`document.querySelectorAll(".machine").length === %d && document.querySelectorAll(".lines path").length === %d`, tt.nodes, lines))
				for _, problem := range slices.Concat(wrong(p, collisions), wrong(p, sticksOut), p.Problems()) {
					t.Errorf("width %d: %s", width, problem)
				}
			}
		})
	}
}

// TestPageDiagramKeys: the arrow keys select a machine, and updates keep the selection and the focus.
func TestPageDiagramKeys(t *testing.T) {
	t.Parallel()
	f := cluster(4, 10)
	base, _ := serve(t, f, "127.0.0.1:0")
	p := open(t, chrome.Start(t, nil, base), base)
	show(p, "machines")
	p.Eval(`document.querySelector('.machine[tabindex="0"]').focus()`, nil)
	press(p, kb.ArrowRight)
	selected := `document.activeElement.dataset.key === "beta" && document.activeElement.ariaChecked === "true" && location.hash === "#/machines?from=beta"`
	p.Until(timeout, "beta is selected", selected)
	p.Until(timeout, "the paths are beta's", `document.querySelector(".machine[data-key=delta] .path").innerText === "relay"`)
	f.set(func() { f.nodes[3].Machine = "dead" })
	f.happen("attach", "default/any", "makes the page poll early")
	p.Until(timeout, "delta is marked, and beta still selected", `document.querySelectorAll(".machine[data-state=dead], .lines path.down").length === 3 && `+selected)
}
