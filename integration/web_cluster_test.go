//go:build release

package integration

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"stellar.io/stellar/internal/base/ula"
	"stellar.io/stellar/internal/testx/chrome"
)

const webShop = composeServer + `
services:
  app: {<<: *server, networks: [front, back], ports: ["8080:80"]}
  db: {<<: *server, networks: [back]}
networks:
  front: {}
  back: {internal: true}
`

// webTab is the page of one machine.
type webTab struct {
	*chrome.Page
	node *node
}

func openWeb(m *machine) webTab {
	m.t.Helper()
	url := strings.TrimSpace(m.host.Run(m.t, binary, "web", "--config", writeConfig(m.t, webConfig), "--data-dir", filepath.Join(m.dir, "data")))
	p := chrome.Start(m.t, m.host, url).Page(m.t)
	p.Scheme("light")
	chrome.Run(p, chromedp.Navigate(url))
	p.Until(quiet, "the page is live", webLive)
	return webTab{p, m.node}
}

func (p webTab) open(view string) {
	p.Eval(fmt.Sprintf(`location.hash = "#/%s"`, view), nil)
	p.Until(quiet, view+" is open", fmt.Sprintf(`document.querySelector("nav [aria-current]").hash === "#/%s"`, view))
}

// shows waits until, for each of want, one element that matches selector has all its words.
// Commas separate the words.
func (p webTab) shows(selector string, want ...string) {
	p.node.t.Helper()
	p.node.eventually("the page shows "+strings.Join(want, "; "), func() error {
		var texts []string
		p.Eval(fmt.Sprintf(`[...document.querySelectorAll(%q)].map((e) => e.innerText)`, selector), &texts)
		for _, words := range want {
			hasAll := func(text string) bool {
				return !slices.ContainsFunc(strings.Split(words, ", "), func(word string) bool { return !strings.Contains(text, word) })
			}
			if !slices.ContainsFunc(texts, hasAll) {
				return fmt.Errorf("no %s has %q: %q", selector, words, texts)
			}
		}
		return nil
	})
}

// pictures saves the view on a phone and on a desktop.
func (p webTab) pictures(name string) {
	for _, look := range []struct {
		scheme string
		width  int64
	}{{"dark", 375}, {"light", 1200}} {
		p.Scheme(look.scheme)
		p.Resize(look.width, 760)
		p.Save(fmt.Sprintf("../bin/pictures/cluster-%s-%d.png", name, look.width), chromedp.FullScreenshot(100))
	}
}

// webCluster is a public server, two machines in one home and one in another.
type webCluster struct{ vps, nas, pi, shed *machine }

func startWebCluster(t *testing.T) webCluster {
	t.Helper()
	in := newInternet(t)
	named := func(name string, o nodeOptions) *machine {
		o.config = webConfig
		m := in.newMachine(o)
		m.name = name
		return m
	}
	home := in.newSite(10)
	c := webCluster{
		vps: named("vps", nodeOptions{}).atPublic(1), nas: named("nas", withCompose(t, nodeOptions{})).atSite(home, 12),
		pi: named("pi", nodeOptions{}).atSite(home, 13), shed: named("shed", nodeOptions{}).atSite(in.newSite(20), 14),
	}
	c.vps.startAgent()
	c.vps.cli("cluster", "init", "--network", "auto") // the picture has the guides' addresses
	c.vps.awaitReady()
	for _, m := range []*machine{c.nas, c.pi, c.shed} {
		m.startAgent()
		m.joinAt(c.vps, "192.0.2.1")
	}
	return c
}

// TestWebCluster: an open page follows a real cluster while it gets networks, names and ports
// and loses a machine.
func TestWebCluster(t *testing.T) {
	t.Parallel()
	c := startWebCluster(t)
	p := openWeb(c.vps)
	p.shows(".site", "vps, this node, relay", "LAN behind NAT, direct, nas, 192.168.1.12, pi, tunnel", "Behind NAT, shed, tunnel")
	p.shows(".line-label", "tunnel", "relay via vps")
	p.shows("tbody tr", "nas, NAT, tunnel, ready, alive", "shed, alive")
	p.Eval(`document.querySelector(".machine[data-key=nas]").click()`, nil)
	p.shows("tbody tr", "pi, direct", "shed, relay", "vps, tunnel")
	p.open("ports")
	p.shows(".state", "No published or forwarded ports")
	p.open("networks")
	p.shows(".state", "No grants")
	p.pictures("empty")

	c.vps.cli("network", "create", "monitoring", "--allow-from", "192.168.1.0/24")
	newComposeBed(c.nas.node).project("shop", webShop).compose("up", "-d")
	c.vps.cli("network", "allow", "default", "shop-front", "--port", "tcp/80")
	c.vps.cli("network", "allow", "monitoring", "default")
	c.vps.cli("dns", "set", "printer", "192.168.1.7")
	c.vps.serve("proxy", "publish", "80:80,443:443")
	c.pi.serve("grafana", "network", "monitoring", "publish", "private:3000:3000")
	first, second := c.pi.serve("web-1", "service", "web"), c.shed.serve("web-2", "service", "web", "publish", "8081:80")
	p.shows("tbody tr", "default, private, proxy on vps, web-2 on shed", "monitoring, 192.168.1.0/24, grafana on pi",
		"shop-back, internal, none, shop-db-1 on nas, shop-app-1 on nas", "default, shop-front, tcp/80", "monitoring, default, all")
	p.open("ports")
	p.shows("tbody tr", "443/tcp, vps, proxy, anyone", "8080/tcp, nas, NAT, shop-app-1, shop-front", "3000/tcp, pi, grafana, private", "8081/tcp, shed, "+second.Address+":80")
	p.open("names")
	p.shows("tbody tr", "web.default.stellar.internal, service, 2 of 2 replicas, web-1 on pi, "+first.Address, "db.shop-back, shop-db-1 on nas",
		"printer, record, 192.168.1.7", "proxy.default, container", "nas.node.stellar.internal")

	c.vps.forward("2222", "app:80", "--network", "shop-front", "--allow-from", "203.0.113.7")

	c.shed.powerOff()
	p.shows("tbody tr", "web.default, 1 of 2 replicas, machine does not answer")
	p.pictures("names")
	p.open("machines")
	p.shows("tbody tr", "shed, lost, dead")
	p.shows(".machine, .figure, .line-label.down", "shed, dead", "1 dead", "✕ tunnel", "✕ relay via vps")
	p.shows(".public-port", "80/tcp, published, vps, 192.0.2.1, proxy:80, Everyone", "2222/tcp, forwarded, app:80, on nas, Only 203.0.113.7")
	p.shows(".problems li, .figure", "node shed does not answer", "Public ports, ≥ 3, incomplete", "Services, 2", "Problems, 1 machine")
	p.pictures("machines")
	p.Resize(1200, 1040)
	p.Save("../bin/pictures/web.png", chromedp.CaptureScreenshot()) // docs/images/web.png
	p.open("networks")
	p.shows("tbody tr", "web-2 on shed, machine down")
	p.pictures("networks")
	p.open("ports")
	p.shows(".notice", "No answer from shed")
	p.pictures("ports")
	p.open("endpoints")
	p.shows("tbody tr", "shop-db-1, attached, nas", "web-2, shed, machine down")
	p.pictures("endpoints")

	prefix := ula.From(netip.MustParsePrefix("fd12:3456:789a::/96"))
	c.vps.cli("cluster", "set", "ipv6-prefix=fd12:3456:789a::/96")
	c.vps.cli("cluster", "set", "ipv6=on", "--yes")
	p.shows("tbody tr", "web-1, "+prefix.Addr(netip.MustParseAddr(first.Address)).String())
	p.pictures("ipv6")
	p.open("networks")
	p.shows("tbody tr", "default, 10.64.0.0/12, fd12:3456:789a::a40:0/108")

	home := openWeb(c.pi) // a node behind a NAT sees the whole cluster too
	home.open("ports")
	home.shows("tbody tr", "443/tcp, vps", "8080/tcp, nas", "3000/tcp, pi")
	for _, problem := range slices.Concat(p.Problems(), home.Problems()) {
		if !strings.Contains(problem, "ERR_NETWORK_CHANGED") { // Chromium aborts requests when a container's link appears
			t.Errorf("the console says: %s", problem)
		}
	}
}
