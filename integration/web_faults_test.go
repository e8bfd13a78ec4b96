//go:build release

package integration

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
)

// webBannerInView is true if the window shows the whole banner.
const webBannerInView = `((r) => r.height > 0 && r.top >= 0 && r.bottom <= innerHeight + 1)(document.getElementById("banner").getBoundingClientRect())`

// TestWebHungAgent stops an agent with SIGSTOP, which leaves its connections open.
func TestWebHungAgent(t *testing.T) {
	t.Parallel()
	n, page := startWeb(t)
	p := webTab{page, n}
	p.open("raft")
	p.shows(".quorum", "One voter")
	p.Resize(360, 400)
	p.Eval(`scrollTo(0, 300)`, nil)
	signal := func(s syscall.Signal) {
		if err := n.agent.Process.Signal(s); err != nil {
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
		p.Until(quiet, "the banner is in view at "+position, webBannerInView+` && document.getElementById("banner").innerText.includes("out of date")`)
	}
	p.pictures("hung")
	signal(syscall.SIGCONT)
	p.Until(quiet, "the page recovers", webLive+` && document.getElementById("banner").hidden`)
}

// TestWebDetailsFollow keeps an endpoint's details open while its container stops.
func TestWebDetailsFollow(t *testing.T) {
	t.Parallel()
	n, page := startWeb(t)
	p := webTab{page, n}
	e := n.start("web")
	p.open("endpoints")
	p.shows("tbody tr", "web, attached")
	p.Eval(`document.querySelector("tbody .open").click()`, nil)
	p.shows("tr.details", "PID, "+e.HostIfname)
	p.pictures("details")
	if err := n.containerd.KillTask("default", "web"); err != nil {
		t.Fatal(err)
	}
	p.shows("tbody tr", "web, bound")
	p.shows("tr.details", "State, bound, "+e.Address)
	p.Until(quiet, "the details have no interface", "!"+webSays(e.HostIfname))
}

// startWebVoters starts three voters at public addresses, and a fourth machine behind a NAT.
func startWebVoters(t *testing.T) (voters []*node, home *node) {
	t.Helper()
	in := newLab(t)
	named := func(name string) *node {
		m := in.newNode(nodeOptions{config: webConfig})
		m.name = name
		return m
	}
	voters = []*node{named("server").atPublic(1), named("second").atPublic(2), named("third").atPublic(3)}
	home = named("home").atSite(in.newSite(10), 12)
	voters[0].startAgent()
	voters[0].cli("cluster", "init")
	voters[0].awaitReady()
	for _, m := range []*node{voters[1], voters[2], home} {
		m.startAgent()
		m.joinAt(voters[0], "192.0.2.1")
	}
	return voters, home
}

// TestWebMachineOff compares the advice for a stopped agent with that for a machine that is off.
func TestWebMachineOff(t *testing.T) {
	t.Parallel()
	voters, home := startWebVoters(t)
	server, third := voters[0], voters[2]
	p := openWeb(server)
	p.open("raft")
	p.shows(".quorum", "3 of 3 voters answer")
	p.Until(quiet, "a peer's address is shown without its ID", webSays("192.0.2.3:9640")+" && !"+webSays("@192.0.2.3"))
	p.open("machines")
	p.shows("tbody tr", "third, alive", "home, alive")

	third.powerOff()
	p.shows("tbody tr", "third, lost, dead")
	const fix = "make sure that the machine runs; then, on node third: stellar check"
	p.Until(quiet, "nothing suggests to restart the agent", webSays("node third does not answer")+" && !"+webSays("restart"))
	p.shows("[aria-labelledby=problems-title] li", "node third, neither does its machine, "+fix)
	p.shows("[aria-labelledby=public-title] .problems li", "node third, "+fix)
	if out, _ := server.run("check"); !strings.Contains(out, fix) {
		t.Errorf("stellar check suggests something else:\n%s", out)
	}
	if err := home.stopAgent(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	p.shows("[aria-labelledby=problems-title] li", "agent of node home does not answer, restart")
	p.Eval(`document.querySelector(".health summary").click(); document.querySelector(".machine[data-key=third]").click()`, nil)
	p.shows(".node-card", "third, "+fix)
	p.pictures("off-machines")
	p.Eval(`document.querySelector(".health summary").click()`, nil)
	for _, view := range [][2]string{{"raft", "2 of 3 voters answer"}, {"map", "lost"}, {"routes", "third"}, {"events", "third"}} {
		p.open(view[0])
		p.shows(".stage", view[1])
		p.pictures("off-" + view[0])
	}
}

// TestWebReplicas starts containers with the label stellar.io/service on two machines.
func TestWebReplicas(t *testing.T) {
	t.Parallel()
	server, home := startWebPair(t)
	server.serve("web-1", "service", "web")
	home.serve("web-2", "service", "web", "publish", "8081:80")
	home.serve("db-1", "service", "db", "ready", "tcp:5432") // Nothing listens there.
	home.serve("alone")
	p := openWeb(server)
	p.open("services")
	p.shows("tbody tr", "web, web-1, server, ready", "web, web-2, home, ready, 8081:80/tcp", "db, db-1, not ready")
	p.Until(quiet, "a container without the label is no service", "!"+webSays("alone"))
	p.shows(".problems li", "service db has no ready replica")
	p.pictures("replicas")
	p.open("machines")
	p.shows(".figure", "Services, 2, 1 failing")
	p.open("services")
	home.powerOff()
	p.shows("tbody tr", "web-1, ready", "web-2, machine does not answer")
}

// TestWebDeadPort forwards a port at which nothing listens.
func TestWebDeadPort(t *testing.T) {
	t.Parallel()
	server, home := startWebPair(t)
	home.serve("app")
	p := openWeb(server)
	server.eventually("the port is added", func() error {
		_, err := server.run("port", "add", "8443", "app:9")
		return err
	})
	const problem = "no program of app listens at port 9/tcp"
	server.eventually("port ls marks the port", func() error {
		if out := server.cli("port", "ls"); !strings.Contains(out, problem) {
			return fmt.Errorf("it prints %s", out)
		}
		return nil
	})
	p.shows(".public-port", "8443/tcp, "+problem)
	p.shows("[aria-labelledby=problems-title] li", "8443/tcp of node server, "+problem+", look at the container's log")
	p.pictures("dead-port")
	server.cli("port", "rm", "8443")
	p.shows(".figure", "Problems, none found")
}

// startWebPair starts a public server and a machine behind a NAT.
func startWebPair(t *testing.T) (server, home *node) {
	t.Helper()
	in := newLab(t)
	server, home = in.newNode(nodeOptions{config: webConfig}).atPublic(1), in.newNode(nodeOptions{}).atSite(in.newSite(10), 12)
	server.name, home.name = "server", "home"
	server.startAgent()
	server.cli("cluster", "init")
	server.awaitReady()
	home.startAgent()
	home.joinAt(server, "192.0.2.1")
	return server, home
}
