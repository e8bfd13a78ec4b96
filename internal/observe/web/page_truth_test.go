//go:build release

package web_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/observe/web"
	"stellar.io/stellar/internal/testx/chrome"
	"stellar.io/stellar/internal/testx/wait"
)

// stuckAgent is a source whose Status blocks while stuck is locked, as in a deadlock. Its event stream keeps working.
type stuckAgent struct {
	*fake
	stuck sync.Mutex
}

func (s *stuckAgent) Status(ctx context.Context) (api.StatusReport, error) {
	s.stuck.Lock()
	defer s.stuck.Unlock()
	return s.fake.Status(ctx)
}

// TestPageOutOfDate checks that heartbeats alone do not make the page live. TestWebPage in ./integration stops a whole agent.
func TestPageOutOfDate(t *testing.T) {
	t.Parallel()
	agent := &stuckAgent{fake: cluster(3, 60)}
	base, _ := serve(t, agent, "127.0.0.1:0")
	p := open(t, chrome.Start(t, nil, base), base)
	show(p, "endpoints")
	outOfDate := has("#link", "Out of date") + " && " + has("#banner", "out of date") + " && " + drawn["endpoints"]
	recovered := live + ` && document.getElementById("banner").hidden`

	agent.stuck.Lock()
	release := sync.OnceFunc(agent.stuck.Unlock)
	defer release()
	p.Until(timeout, "a stuck agent is noticed", outOfDate)
	release()
	p.Until(timeout, "the page recovers", recovered)

	agent.set(func() { agent.fail["Status"] = api.Errorf(api.CodeInternal, "no luck") })
	p.Until(timeout, "a failing agent is noticed", outOfDate+" && "+has("#banner", "no luck"))
	agent.set(func() { delete(agent.fail, "Status") })
	p.Until(timeout, "the page recovers again", recovered)
}

// slowPorts is a source whose first probe of the forwarded ports lasts until finish is closed. A canceled probe reports
// a silent node, as the real agent does.
type slowPorts struct {
	*fake
	probing atomic.Bool
	finish  chan struct{}
}

func (s *slowPorts) Condition(ctx context.Context) (web.Condition, error) {
	port := api.PortForward{Node: "beta", Target: "forgejo"}
	if !s.probing.Swap(true) {
		select {
		case <-s.finish:
		case <-ctx.Done():
			port.Problem = &api.CheckFinding{Message: "the agent of node beta does not answer"}
		}
	}
	return web.Condition{Forwards: []api.PortForward{port}}, nil
}

// TestPageLeftWhileLoading checks that a view which the reader leaves while it loads causes no fault later.
func TestPageLeftWhileLoading(t *testing.T) {
	t.Parallel()
	f := cluster(3, 10)
	agent := &slowPorts{fake: f, finish: make(chan struct{})}
	base, _ := serve(t, agent, "127.0.0.1:0")
	p := chrome.Start(t, nil, base).Page(t)
	chrome.Run(p, chromedp.Navigate(base+"/#/raft"))
	enterToken(p, token)
	p.Until(timeout, "the page is live", live)
	p.Eval(`location.hash = "#/ports"`, nil)
	wait.Until(t, "the probe starts", func() error {
		if !agent.probing.Load() {
			return errors.New("no probe yet")
		}
		return nil
	})
	show(p, "raft")
	close(agent.finish)
	show(p, "ports")
	p.Until(timeout, "the port is listed", has("tbody", "forgejo"))
	wantEqual(t, "faults", textsOf(p, "tbody .reason"), []string{})
}
