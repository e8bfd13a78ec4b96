package integration

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/testx"
)

// pageShowsFaults breaks a healthy pair of Docker machines in several ways, and reads the data of their web pages. Both
// agents need webConfig. The server's agent stays stopped.
func (p *machinePair) pageShowsFaults() {
	p.server.pageIs(api.OK)
	p.pageShowsPlainPort()
	p.pageShowsBlockedPort()
	p.pageShowsDeadService()
	p.pageShowsStoppedEngines()
	p.pageShowsStoppedServer()
}

func (p *machinePair) pageShowsPlainPort() {
	p.server.docker("run", "-d", "--name", "outsider", "--stop-signal", "KILL", "-p", "9443:80", testx.BusyboxName, "sleep", "1d")
	p.server.pageHasRows("ports?q=9443", "node container public", p.server.name+" outsider true")
	p.server.pageIs(api.OK)
}

// pageShowsBlockedPort drops a port's packets on the server, and then at the server's provider.
func (p *machinePair) pageShowsBlockedPort() {
	p.home.respond("shop")
	p.server.forward("8080", "shop:7000")
	for _, firewall := range []struct {
		host       *testx.NetNS
		rule, code string
	}{
		{p.server.host, `iifname "eth0" ct original proto-dst 8080`, cause.PortDropped},
		{p.in.lan.Outside, "tcp dport 8080", cause.PortSilent},
	} {
		p.server.pageIs(api.OK)
		firewall.host.Run(p.t, "nft", "table inet block { chain f { type filter hook forward priority -9; meta l4proto tcp "+firewall.rule+" drop; }; }")
		p.server.pageIs(api.Err, firewall.code+" "+p.server.name)
		p.server.pageHasRows("ports?q=8080+on+"+p.home.name+"+fix", "container", "shop")
		firewall.host.Run(p.t, "nft", "delete table inet block")
		p.server.pageIs(api.OK)
	}
}

func (p *machinePair) pageShowsDeadService() {
	machines := []*node{p.server, p.home}
	var ready, down []string
	for _, m := range machines {
		m.runContainer(testx.Run{ID: "etcd-" + m.name, Labels: networked("service", "etcd")})
		address := m.await("etcd-"+m.name, "attached").Address
		ready, down = append(ready, m.name+" running ready "+address), append(down, m.name+" not-running")
	}
	p.server.pageHasRows("services?q=etcd&sort=node", "node state readiness address", ready...)
	p.server.pageIs(api.OK)
	for _, m := range machines {
		if err := m.containerd.KillTask("default", "etcd-"+m.name); err != nil {
			p.t.Fatal(err)
		}
	}
	p.server.pageHasRows("services?q=etcd&sort=node", "node readiness", down...)
	if got := p.server.pageIs(api.Err, cause.ServiceDown+" "+p.server.name).Services; got.Failing != 1 {
		p.t.Errorf("the first screen counts the services as %+v, want one failing", got)
	}
	p.server.pageHasRows("services?q=not-running+etcd-"+p.home.name, "service", "etcd")
	p.server.pageHasRows("networks?q=bound+etcd+on", "name", "default")
	p.server.checkOfAllNodesFinds(cause.ServiceDown + " " + p.server.name)
	for _, m := range machines {
		m.removeContainers("etcd-" + m.name)
	}
	p.server.pageIs(api.OK)
}

func (p *machinePair) pageShowsStoppedEngines() {
	p.home.daemon.stop(syscall.SIGTERM)
	p.server.pageIs(api.Err, cause.DockerDown+" "+p.home.name)
	p.server.checkOfAllNodesFinds(cause.DockerDown + " " + p.home.name)
	if err := p.home.containerd.Stop(); err != nil {
		p.t.Fatal(err)
	}
	p.server.pageIs(api.Err, cause.ContainerdDown+" "+p.home.name)
	p.server.checkOfAllNodesFinds(cause.ContainerdDown + " " + p.home.name)
	if err := p.home.containerd.Start(); err != nil {
		p.t.Fatal(err)
	}
	p.home.daemon.start(p.home)
}

func (p *machinePair) pageShowsStoppedServer() {
	if err := p.server.stopAgent(syscall.SIGTERM); err != nil {
		p.t.Fatal(err)
	}
	p.home.pageHasRows("machines", "name status", p.server.name+" lost", p.home.name+" ready")
	findings := p.home.pageIs(api.Err, cause.AgentDown+" "+p.home.name, cause.NoLeader+" "+p.home.name).Findings.Items
	namesServer := func(f api.CheckFinding) bool {
		return strings.Contains(f.Message, "the agent of node "+p.server.name+" does not answer")
	}
	if !slices.ContainsFunc(findings, namesServer) {
		p.t.Errorf("no finding says that the server does not answer: %+v", findings)
	}
}

// firstScreen is the response to /api/overview.
type firstScreen struct {
	State    api.CheckState
	Findings struct{ Items []api.CheckFinding }
	Unknown  []string
	Services serviceCounts
	Public   struct {
		Total int
		Gaps  []api.CheckFinding
	}
}

type serviceCounts struct{ Total, Failing, Unknown, Silent int }

// pageIs waits until the first screen has a state, the findings "CODE NODE", and the same counts as the views.
func (n *node) pageIs(state api.CheckState, findings ...string) (got firstScreen) {
	n.t.Helper()
	n.eventually(fmt.Sprintf("the first screen is %s with %q", state, findings), func() error {
		var services struct{ Counts serviceCounts }
		var ports struct{ Matched int }
		got = firstScreen{}
		if err := errors.Join(n.readPage("overview", &got), n.readPage("services", &services), n.readPage("ports?q=public", &ports)); err != nil {
			return err
		}
		if got.State != state || !hasFindings(got.Findings.Items, findings...) {
			return fmt.Errorf("got %+v", got)
		}
		if got.Services != services.Counts || got.Public.Total != ports.Matched {
			return fmt.Errorf("the views have %+v and %d public ports, the first screen %+v", services.Counts, ports.Matched, got)
		}
		return nil
	})
	return got
}

func hasFindings(all []api.CheckFinding, wanted ...string) bool {
	for _, want := range wanted {
		if !slices.ContainsFunc(all, func(f api.CheckFinding) bool { return f.Code+" "+f.Node == want }) {
			return false
		}
	}
	return true
}

// checkOfAllNodesFinds requires the finding "CODE NODE" of `stellar check --all-nodes`.
func (n *node) checkOfAllNodesFinds(finding string) {
	n.t.Helper()
	var report api.CheckReport
	out, _ := n.run("check", "--all-nodes", "-o", "json") // It fails, because it has findings.
	if err := json.Unmarshal([]byte(out), &report); err != nil || !hasFindings(report.Items, finding) {
		n.t.Errorf("check lacks the page's finding %s: %v\n%s", finding, err, out)
	}
}

// pageHasRows waits until a table has exactly the wanted rows. Spaces separate the columns and their values.
func (n *node) pageHasRows(path, columns string, want ...string) {
	n.t.Helper()
	n.eventually("the page's table "+path, func() error {
		var table struct{ Items []map[string]any }
		if err := n.readPage(path, &table); err != nil {
			return err
		}
		var got []string
		for _, item := range table.Items {
			var values []string
			for column := range strings.FieldsSeq(columns) {
				values = append(values, fmt.Sprint(item[column]))
			}
			got = append(got, strings.Join(values, " "))
		}
		if !slices.Equal(got, want) {
			return fmt.Errorf("got %q, want %q", got, want)
		}
		return nil
	})
}

// readPage decodes the response of the node's web page to /api/PATH.
func (n *node) readPage(path string, response any) error {
	token, err := os.ReadFile(filepath.Join(n.dir, "data", "web-token"))
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(n.t.Context(), http.MethodGet, "http://127.0.0.1:9643/api/"+path, nil)
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	dial := func(ctx context.Context, network, address string) (conn net.Conn, err error) {
		err = n.host.Do(func() (err error) {
			conn, err = (&net.Dialer{}).DialContext(ctx, network, address)
			return err
		})
		return conn, err
	}
	r, err := (&http.Transport{DialContext: dial, DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return err
	}
	defer r.Body.Close()
	if r.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", path, r.Status)
	}
	return json.NewDecoder(r.Body).Decode(response)
}
