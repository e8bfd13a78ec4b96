//go:build release

package integration

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/chrome"
)

const webLive = `document.getElementById("link").dataset.state === "live" && document.querySelector(".figures")`

func webSays(what string) string {
	return fmt.Sprintf(`document.querySelector("main").textContent.includes(%q)`, what)
}

// TestWebPage: what a real agent knows is on its page, at once. The page notices an agent that hangs or dies, and recovers.
func TestWebPage(t *testing.T) {
	t.Parallel()
	n := startNode(t, nodeOptions{config: webConfig})
	p := openWeb(n)
	p.Until(quiet, "the only machine, and how to add one", webSays("stellar node add"))
	p.open("map")
	p.Until(quiet, "the node is on the map", `document.querySelectorAll(".tiles .tile.self").length === 1`)
	p.open("endpoints")
	p.Until(quiet, "no endpoints yet", webSays("No endpoints yet"))
	e := n.start("web")
	p.Until(quiet, "the container appears by itself", webSays("web")+" && "+webSays(e.Address))
	p.Eval(`document.querySelector("tbody .open").click()`, nil)
	p.Until(quiet, "with all that is known of it", webSays("The attach took")+" && "+webSays(e.HostIfname))
	n.runContainer(testx.Run{ID: "bad", Labels: networked("ip", "1.2.3.4.5")})
	p.Until(quiet, "a rejection has its reason", webSays("rejected")+" && "+webSays("1.2.3.4.5"))
	p.open("events")
	p.Until(quiet, "the events", webSays("attach")+" && "+webSays("default/web"))
	p.open("routes")
	p.Until(quiet, "the own route, without drift", webSays("no drift")+" && "+webSays("stellar0"))
	p.open("raft")
	p.Until(quiet, "Raft", webSays("One voter")+` && document.querySelectorAll(".voters .leader").length === 1`)

	for _, problem := range p.Problems() {
		t.Errorf("the console says: %s", problem)
	}

	p.noticesHungAgent()

	if err := n.stopAgent(syscall.SIGKILL); err == nil {
		t.Error("the agent was not killed")
	}
	p.Until(quiet, "it is seen that the agent is gone", `document.getElementById("link").dataset.state === "gone"`)
	n.startAgent()
	n.awaitReady()
	p.open("endpoints")
	p.Until(quiet, "the page comes back by itself, its token good", webLive+" && "+webSays(e.Address))
	p.followsStop(e)
	for _, problem := range p.Problems() {
		agentWasDown, agentWasStarting := strings.Contains(problem, "ERR_"), strings.Contains(problem, "status of 503")
		if !agentWasDown && !agentWasStarting {
			t.Errorf("the console says: %s", problem)
		}
	}
}

// noticesHungAgent stops the agent with SIGSTOP, which leaves its connections open.
func (p webTab) noticesHungAgent() {
	const bannerInView = `((r) => r.height > 0 && r.top >= 0 && r.bottom <= innerHeight + 1)(document.getElementById("banner").getBoundingClientRect())`
	t := p.node.t
	p.Resize(360, 400)
	p.Eval(`scrollTo(0, 300)`, nil)
	signal := func(s syscall.Signal) {
		if err := p.node.agent.Process.Signal(s); err != nil {
			t.Fatal(err)
		}
	}
	signal(syscall.SIGSTOP)
	defer signal(syscall.SIGCONT)
	// The page's timers run in order, so a slow machine delays this one as much as the page's own.
	p.Eval(`setTimeout(() => { window.link10s = document.getElementById("link").innerText; }, 10000)`, nil)
	p.Until(quiet, "ten seconds have passed", `window.link10s`)
	var link string
	p.Eval(`window.link10s`, &link)
	if link != "Out of date" {
		t.Errorf("the page says %q after ten seconds, want Out of date", link)
	}
	for _, position := range []string{"300", "0", "document.body.scrollHeight"} {
		p.Eval("scrollTo(0, "+position+")", nil)
		p.Until(quiet, "the banner is in view at "+position, bannerInView+` && document.getElementById("banner").innerText.includes("out of date")`)
	}
	signal(syscall.SIGCONT)
	p.Until(quiet, "the page recovers", webLive+` && document.getElementById("banner").hidden`)
	p.Resize(1280, 800)
}

// followsStop keeps an endpoint's details open while its container stops.
func (p webTab) followsStop(e endpoint) {
	p.open("endpoints")
	p.shows("tbody tr", e.Container+", attached")
	p.Eval(fmt.Sprintf(`[...document.querySelectorAll("tbody .open")].find((b) => b.innerText.includes(%q) && b.ariaExpanded !== "true")?.click()`, e.Container), nil)
	p.shows("tr.details", "PID, "+e.HostIfname)
	if err := p.node.containerd.KillTask("default", e.Container); err != nil {
		p.node.t.Fatal(err)
	}
	p.shows("tbody tr", e.Container+", bound")
	p.shows("tr.details", "State, bound, "+e.Address)
	p.Until(quiet, "the details have no interface", "!"+webSays(e.HostIfname))
}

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

// TestWebPageFollowsOtherNode keeps the server's first screen open while a port is blocked, and while a Docker stops
// whose only container has joined by its label. It logs how long the page takes, as its reader sees it.
func TestWebPageFollowsOtherNode(t *testing.T) {
	t.Parallel()
	const green, red = `document.querySelector(".health summary .chip.ok")`, `document.querySelector(".figure .err")`
	in := newLab(t)
	server := in.newNode(nodeOptions{config: webConfig}).atPublic(1)
	home := in.newNode(nodeOptions{docker: debianDocker}).atSite(in.newSite(10), 12)
	server.initCluster()
	home.startAgent()
	home.joinAt(server, "192.0.2.1")
	home.docker("run", "-d", "--name", "shop", "--stop-signal", "KILL", "--network", "none", "-l", "stellar.io/network=true", testx.BusyboxName, "httpd", "-f")
	server.forward("8080", "shop:80")
	p := openWeb(server)
	p.Until(quiet, "the page is green", green)
	after := func(rule, want string) {
		in.lan.Outside.Run(t, "nft", rule)
		start := time.Now()
		p.Until(quiet, "the page follows "+rule, want)
		t.Logf("%s: %s", rule, time.Since(start).Round(100*time.Millisecond))
	}
	after("table inet block { chain f { type filter hook forward priority -9; tcp dport 8080 drop; }; }", red+" && !"+green)
	p.shows(".problems .err", "port 8080/tcp, firewall")
	after("delete table inet block", green+" && !"+red)

	home.daemon.stop(syscall.SIGTERM)
	p.shows(".problems .err", "docker-down on "+home.name)
	home.daemon.start(home)
}
