//go:build release

package integration

import (
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/chromedp/chromedp"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/chrome"
)

// startWeb starts a node with the web page and a browser on its host that has it open.
func startWeb(t testing.TB) (*node, *chrome.Page) {
	t.Helper()
	file := writeConfig(t, webConfig)
	n := startNode(t, nodeOptions{flags: []string{"--config", file}})
	url := strings.TrimSpace(n.host.Run(t, binary, "web", "--config", file, "--data-dir", filepath.Join(n.dir, "data")))
	p := chrome.Start(t, n.host, url).Page(t)
	p.Scheme("light")
	chrome.Run(p, chromedp.Navigate(url))
	p.Until(quiet, "the page is live", webLive)
	return n, p
}

const webLive = `document.getElementById("link").dataset.state === "live" && document.querySelector(".figures")`

func webSays(what string) string {
	return fmt.Sprintf(`document.querySelector("main").textContent.includes(%q)`, what)
}

// TestWebPage: what a real agent knows is on its page, at once, and the page survives
// the agent.
func TestWebPage(t *testing.T) {
	t.Parallel()
	n, p := startWeb(t)
	view := func(name string) { p.Eval(fmt.Sprintf(`location.hash = "#/%s"`, name), nil) }
	p.Until(quiet, "the only machine, and how to add one", webSays("stellar node add"))
	view("map")
	p.Until(quiet, "the node is on the map", `document.querySelectorAll(".tiles .tile.self").length === 1`)
	view("endpoints")
	p.Until(quiet, "no endpoints yet", webSays("No endpoints yet"))
	e := n.start("web")
	p.Until(quiet, "the container appears by itself", webSays("web")+" && "+webSays(e.Address))
	p.Eval(`document.querySelector("tbody .open").click()`, nil)
	p.Until(quiet, "with all that is known of it", webSays("The attach took")+" && "+webSays(e.HostIfname))
	n.runContainer(testx.Run{ID: "bad", Labels: networked("ip", "1.2.3.4.5")})
	p.Until(quiet, "a rejection has its reason", webSays("rejected")+" && "+webSays("1.2.3.4.5"))
	p.Save("../bin/pictures/agent-endpoints.png", chromedp.FullScreenshot(100))
	view("events")
	p.Until(quiet, "the events", webSays("attach")+" && "+webSays("default/web"))
	view("routes")
	p.Until(quiet, "the own route, without drift", webSays("no drift")+" && "+webSays("stellar0"))
	view("raft")
	p.Until(quiet, "Raft", webSays("One voter")+` && document.querySelectorAll(".voters .leader").length === 1`)
	p.Save("../bin/pictures/agent-raft.png", chromedp.FullScreenshot(100))

	for _, problem := range p.Problems() {
		t.Errorf("the console says: %s", problem)
	}

	if err := n.stopAgent(syscall.SIGKILL); err == nil {
		t.Error("the agent was not killed")
	}
	p.Until(quiet, "it is seen that the agent is gone", `document.getElementById("link").dataset.state === "gone"`)
	n.startAgent()
	n.awaitReady()
	view("endpoints")
	p.Until(quiet, "the page comes back by itself, its token good", webLive+" && "+webSays(e.Address))
	for _, problem := range p.Problems() {
		agentWasDown, agentWasStarting := strings.Contains(problem, "ERR_"), strings.Contains(problem, "status of 503")
		if !agentWasDown && !agentWasStarting {
			t.Errorf("the console says: %s", problem)
		}
	}
}
