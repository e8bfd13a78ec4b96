//go:build release

package integration

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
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

// webProxy stands in for the Traefik of the guides.
const webProxy = composeServer + `
services:
  traefik: {<<: *server, command: [sh, -c, 'httpd -p 443 -h /tmp; exec httpd -f -h /tmp']}
`

// webTab is the page of one machine.
type webTab struct {
	*chrome.Page
	node *node
}

func openWeb(m *node) webTab {
	m.t.Helper()
	url := strings.TrimSpace(m.host.Run(m.t, binary, "web", "--config", writeConfig(m.t, webConfig), "--data-dir", filepath.Join(m.dir, "data")))
	p := chrome.Start(m.t, m.host, url).Page(m.t)
	p.Scheme("light")
	chrome.Run(p, chromedp.Navigate(url))
	p.Until(quiet, "the page is live", webLive)
	return webTab{p, m}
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

// webCluster is a public server, two machines in one home and one in another.
type webCluster struct{ server, home, pi, shed *node }

func startWebCluster(t *testing.T) webCluster {
	t.Helper()
	in := newLab(t)
	named := func(name string, o nodeOptions) *node {
		o.config = webConfig
		m := in.newNode(o)
		m.name = name
		return m
	}
	lan := in.newSite(10)
	c := webCluster{
		server: named("server", nodeOptions{}).atPublic(1), home: named("home", nodeOptions{nerdctl: true}).atSite(lan, 12),
		pi: named("pi", nodeOptions{}).atSite(lan, 13), shed: named("shed", nodeOptions{}).atSite(in.newSite(20), 14),
	}
	c.server.startAgent()
	c.server.cli("cluster", "init", "--network", "auto") // the picture has the guides' addresses
	c.server.awaitReady()
	for _, m := range []*node{c.home, c.pi, c.shed} {
		m.startAgent()
		m.joinAt(c.server, "192.0.2.1")
	}
	return c
}

// showsHealthySite forwards ports 80 and 443 to a proxy at home, as the README does. It expects a
// first screen without a problem, saves the picture for docs/images/web.png, and removes the ports.
func (c webCluster) showsHealthySite(p webTab) {
	ports := []string{"80", "443"}
	for _, port := range ports {
		c.server.forward(port, "traefik")
	}
	p.open("machines")
	p.shows(".line-label", "tunnel", "relay via server")
	p.shows(".public-port", "80/tcp, forwarded, traefik:80, on home, Everyone", "443/tcp, forwarded, traefik:443, on home, Everyone")
	p.shows(".figure", "Machines, 4", "Services, 3", "Public ports, 2", "Problems, none found")
	p.Resize(1200, 962)
	p.Save("../bin/pictures/web.png", chromedp.CaptureScreenshot())
	for _, port := range ports {
		c.server.cli("port", "rm", port)
	}
	p.open("networks")
}

// showsFaultsOfContainers adds a service without a ready replica and a forwarded port at which nothing listens, and removes both.
func (c webCluster) showsFaultsOfContainers(p webTab) {
	c.pi.serve("cache-1", "service", "cache", "ready", "tcp:6379") // Nothing listens there.
	p.open("services")
	p.shows("tbody tr", "web, web-2, shed, ready, 8081:80/tcp", "cache, cache-1, not ready")
	p.Until(quiet, "a container without the label is no service", "!"+webSays("grafana"))
	p.shows(".problems li", "service cache has no ready replica")
	p.open("machines")
	p.shows(".figure", "Services, 5, 1 failing")

	c.server.eventually("the port is added", func() error {
		_, err := c.server.run("port", "add", "8443", "web-1:9")
		return err
	})
	const problem = "no program of web-1 listens at port 9/tcp"
	c.server.awaitOutput(problem, "port", "ls")
	p.shows(".public-port", "8443/tcp, "+problem)
	p.shows("[aria-labelledby=problems-title] li", "8443/tcp of node server, "+problem+", look at the container's log")
	c.server.cli("port", "rm", "8443")
	for _, remove := range [][]string{{"tasks", "rm", "-f", "cache-1"}, {"containers", "rm", "cache-1"}} {
		if out, err := c.pi.containerd.Ctr(remove...); err != nil {
			c.pi.t.Fatalf("%v: %s", err, out)
		}
	}
	p.shows(".figure", "Services, 4")
	p.Until(quiet, "both problems are gone", "!"+webSays(problem)+" && !"+webSays("no ready replica"))
	p.open("names")
}

// TestWebCluster: an open page follows a real cluster while it gets networks, names and ports
// and loses a machine.
func TestWebCluster(t *testing.T) {
	t.Parallel()
	c := startWebCluster(t)
	p := openWeb(c.server)
	p.shows(".site", "server, this node, relay", "LAN behind NAT, direct, home, 192.168.1.12, pi, tunnel", "Behind NAT, shed, tunnel")
	p.shows(".line-label", "tunnel", "relay via server")
	p.shows("tbody tr", "home, NAT, tunnel, ready, alive", "shed, alive")
	p.Eval(`document.querySelector(".machine[data-key=home]").click()`, nil)
	p.shows("tbody tr", "pi, direct", "shed, relay", "server, tunnel")
	p.open("ports")
	p.shows(".state", "No published or forwarded ports")
	p.open("networks")
	p.shows(".state", "No grants")

	projects := c.home
	projects.project("shop", webShop).compose("up", "-d")
	projects.project("traefik", webProxy).compose("up", "-d")
	c.showsHealthySite(p)

	c.server.cli("network", "create", "monitoring", "--allow-from", "192.168.1.0/24")
	c.server.cli("network", "allow", "default", "shop-front", "--port", "tcp/80")
	c.server.cli("network", "allow", "monitoring", "default")
	c.server.cli("dns", "set", "printer", "192.168.1.7")
	c.server.serve("proxy", "publish", "80:80,443:443")
	c.pi.serve("grafana", "network", "monitoring", "publish", "private:3000:3000")
	first, second := c.pi.serve("web-1", "service", "web"), c.shed.serve("web-2", "service", "web", "publish", "8081:80")
	p.shows("tbody tr", "default, none, proxy on server, web-2 on shed", "monitoring, 192.168.1.0/24, grafana on pi",
		"shop-back, internal, none, shop-db-1 on home, shop-app-1 on home", "default, shop-front, tcp/80", "monitoring, default, all")
	p.open("ports")
	p.shows("tbody tr", "443/tcp, server, proxy, unrestricted", "8080/tcp, home, NAT, shop-app-1, shop-front", "3000/tcp, pi, grafana, private", "8081/tcp, shed, "+second.Address+":80")
	p.open("names")
	p.shows("tbody tr", "web.default.stellar.internal, service, 2 of 2 replicas, web-1 on pi, "+first.Address, "db.shop-back, shop-db-1 on home",
		"printer, record, 192.168.1.7", "proxy.default, container", "home.node.stellar.internal")

	c.showsFaultsOfContainers(p)
	c.server.forward("2222", "app:80", "--network", "shop-front", "--allow-from", "203.0.113.7")

	c.shed.powerOff()
	p.shows("tbody tr", "web.default, 1 of 2 replicas, machine does not answer")
	p.open("machines")
	p.shows("tbody tr", "shed, lost, dead")
	p.shows(".machine, .figure, .line-label.down", "shed, dead", "1 dead", "✕ tunnel", "✕ relay via server")
	p.shows(".public-port", "80/tcp, published, server, 192.0.2.1, proxy:80, Everyone", "2222/tcp, forwarded, app:80, on home, Only 203.0.113.7")
	p.shows(".problems li, .figure", "node shed does not answer", "Public ports, ≥ 3, incomplete", "Services, 4", "Problems, 1 machine")
	p.shows("[aria-labelledby=problems-title] li", "node shed, make sure that the machine runs")
	p.Until(quiet, "nothing suggests to restart the agent of a machine that is off", "!"+webSays("restart"))
	p.open("services")
	p.shows("tbody tr", "shop-db-1, home, running", "web-1, pi, ready", "web-2, shed, machine does not answer")
	p.open("networks")
	p.shows("tbody tr", "web-2 on shed, machine down")
	p.open("ports")
	p.shows(".notice", "No answer from shed")
	p.open("endpoints")
	p.shows("tbody tr", "shop-db-1, attached, home", "web-2, shed, machine down")

	prefix := ula.From(netip.MustParsePrefix("fd12:3456:789a::/96"))
	c.server.cli("cluster", "set", "ipv6-prefix=fd12:3456:789a::/96")
	c.server.cli("cluster", "set", "ipv6=on", "--yes")
	p.shows("tbody tr", "web-1, "+prefix.Addr(netip.MustParseAddr(first.Address)).String())
	p.open("networks")
	p.shows("tbody tr", "default, 10.64.0.0/12, fd12:3456:789a::a40:0/108")

	behindNAT := openWeb(c.pi) // a node behind a NAT sees the whole cluster too
	behindNAT.open("ports")
	behindNAT.shows("tbody tr", "443/tcp, server", "8080/tcp, home", "3000/tcp, pi")
	for _, problem := range slices.Concat(p.Problems(), behindNAT.Problems()) {
		if !strings.Contains(problem, "ERR_NETWORK_CHANGED") { // Chromium aborts requests when a container's link appears
			t.Errorf("the console says: %s", problem)
		}
	}

	if err := c.pi.stopAgent(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	p.open("machines")
	p.shows("[aria-labelledby=problems-title] li", "agent of node pi does not answer, restart")
}
