package check

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/api"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/routes"
)

// TestUnconnectedDockerNetworks checks the finding about Docker networks that are not connected to their Stellar
// networks. The agent does not know how that came about, and the containers are in Docker's network of that name.
func TestUnconnectedDockerNetworks(t *testing.T) {
	t.Parallel()
	f := healthy()
	for i := range 17 {
		name := fmt.Sprint("app", i)
		f.Docker.Containers = append(f.Docker.Containers, DockerContainer{Who: "moby/" + name, Name: name, Missing: []string{"proxy", "shop_default"}})
	}
	found := evaluate(f)
	if len(found) != 1 {
		t.Errorf("got %d findings, want one", len(found))
	}
	got := found[0]
	for _, untrue := range []string{"revert", "is not in proxy"} {
		if strings.Contains(got.Message+got.Mend, untrue) {
			t.Errorf("the finding says %q: %s", untrue, got.Message)
		}
	}
	if !strings.Contains(got.Message, "app16") || got.Mend != "stellar docker connect proxy shop_default" {
		t.Errorf("want all containers and one command: %+v", got)
	}

	// The finding explains the problem of each service that it lists, and of no other service.
	for name, want := range map[string]int{"app16": 1, "app": 2} {
		problem := api.CheckFinding{Node: "a", Code: cause.ComposeOverride, Subject: "shop/web"}
		service := api.ServiceInstance{Node: "a", Project: "shop", Name: name, Problem: &problem}
		if r := WithServices(api.CheckReport{Items: found}, []api.ServiceInstance{service}); len(r.Items) != want {
			t.Errorf("with a problem of %s: got %d findings, want %d", name, len(r.Items), want)
		}
	}
}

func TestOneFindingForOneCause(t *testing.T) {
	t.Parallel()
	keyOf := func(id string) events.Key { return events.Key{Namespace: "moby", ID: id} }
	for _, tt := range []struct {
		name     string
		add      func(f *Facts, name string) // adds one of three victims
		findings int
		fix      string
	}{
		{"a missing network", func(f *Facts, name string) {
			f.Members = append(f.Members, directory.Endpoint{Key: keyOf(name), RejectCode: "network", Reason: "no network front"})
		}, 1, ""},
		{"three missing networks", func(f *Facts, name string) {
			f.Members = append(f.Members, directory.Endpoint{Key: keyOf(name), RejectCode: "network", Reason: "no network " + name})
		}, 3, ""},
		{"a restarted VPN", func(f *Facts, name string) {
			f.Sidecars = append(f.Sidecars, agent.DetachedSidecar{Key: keyOf(name), Name: name, Owner: "vpn", Docker: true})
		}, 1, "docker restart x y z"},
		{"Docker is ignored", func(f *Facts, name string) {
			f.Docker.Ignored = true
			f.Docker.Containers = append(f.Docker.Containers, DockerContainer{Who: name, Name: name, Asks: true})
		}, 1, ""},
		{"the DNS server is down", func(f *Facts, name string) {
			f.Status = []api.Check{{Name: cause.CheckDNS, State: api.Warn, Reason: "the DNS server does not answer"}}
			f.Docker.Nameless = append(f.Docker.Nameless, Nameless{Who: "moby/" + name, Name: name, Problem: "refused"})
		}, 1, "systemctl restart stellar-dns"},
		{"containers have flushed their rules", func(f *Facts, name string) {
			f.Docker.Nameless = append(f.Docker.Nameless, Nameless{Who: "moby/" + name, Name: name, Problem: "refused"})
		}, 1, "docker restart x y z"},
		{"a full disk keeps resolv.conf from being written", func(f *Facts, name string) {
			failure := agent.ResolvConf{State: agent.ResolvConfFailed, Reason: "no space left"}
			f.Members = append(f.Members, directory.Endpoint{Key: keyOf(name), ResolvConf: failure})
		}, 1, "stellar endpoint repair --all"},
		{"flushed routes", func(f *Facts, name string) {
			subnet := netip.PrefixFrom(netip.AddrFrom4([4]byte{172, 16, name[0], 0}), 24)
			f.Routes = append(f.Routes, routes.Status{Route: routes.Route{Kind: routes.Via, Destination: subnet, Node: name}, State: routes.Missing})
		}, 1, cause.FixRoutes},
	} {
		f := healthy()
		f.Names = map[string]string{"moby/x": "x", "moby/y": "y", "moby/z": "z"}
		for _, name := range []string{"x", "y", "z"} {
			tt.add(&f, name)
		}
		found := evaluate(f)
		if len(found) != tt.findings {
			t.Errorf("%s: got %d findings, want %d", tt.name, len(found), tt.findings)
			continue
		}
		if listsAll := strings.Contains(found[0].Message, "this affects 3 "); listsAll != (tt.findings == 1) {
			t.Errorf("%s: the message is %q", tt.name, found[0].Message)
		}
		if tt.fix != "" && found[0].Mend != tt.fix {
			t.Errorf("%s: the fix is %q, want %q", tt.name, found[0].Mend, tt.fix)
		}
	}
}

// TestStatusCommandIsPrintedOnce checks that the fix of a status check is no part of the finding's message.
func TestStatusCommandIsPrintedOnce(t *testing.T) {
	t.Parallel()
	const problem = "dockerd does not run"
	for fix, want := range map[string]string{"systemctl start docker": "systemctl start docker", "": "journalctl -u stellar -n 50"} {
		f := healthy()
		f.Status = []api.Check{api.Check{Name: cause.DockerNetwork, State: api.Warn, Reason: problem}.WithFix(fix)}
		if found := evaluate(f); len(found) != 1 || found[0].Message != problem || found[0].Mend != want {
			t.Errorf("with the fix %q: got %+v", fix, found)
		}
	}
}

func TestMergeAcrossNodes(t *testing.T) {
	t.Parallel()
	var found []api.CheckFinding
	for _, node := range []string{"a", "b", "c"} {
		found = append(found,
			api.CheckFinding{Node: node, Code: cause.PeerUnreachable, Subject: "d", Message: "d is silent"},
			api.CheckFinding{Node: node, Code: cause.NameShared, Subject: "db", Message: "db is shared"},
			api.CheckFinding{Node: node, Code: cause.BridgeDown, Subject: "stellar0"}) // Each node has its own bridge.
	}
	if got := MergeAcross(found); len(got) != 5 || got[0].Message != "d is silent; also found on b, c" || got[1].Message != "db is shared" {
		t.Errorf("got %+v", got)
	}
}

// TestPortsOfOneStoppedProxy: the forwarded ports of one missing container share a finding.
func TestPortsOfOneStoppedProxy(t *testing.T) {
	t.Parallel()
	f := healthy()
	for port, target := range map[int]string{80: "proxy", 443: "proxy", 22: "git"} {
		forward := api.PortForward{Node: "a", PublishedPort: api.PublishedPort{Protocol: "tcp", HostPort: port, Count: 1}}
		forward.Problem = &api.CheckFinding{Code: cause.PortForward, Subject: "a:" + forward.Listen(), Message: "no running container is called " + target, Mend: "start it"}
		f.PortForwards = append(f.PortForwards, forward)
	}
	got := evaluate(f)
	if len(got) != 2 || !strings.HasSuffix(got[1].Message, "2 ports: a:443/tcp, a:80/tcp") || got[1].Affected != "a:443/tcp,a:80/tcp" {
		t.Errorf("findings: %+v", got)
	}
}

// TestDeadUpstreamNeedsNoRestart: a warning about the host's resolvers must not lead to a restart of Stellar's DNS server.
func TestDeadUpstreamNeedsNoRestart(t *testing.T) {
	t.Parallel()
	if DNSServerFails([]api.Check{{Name: cause.CheckDNS, State: api.Warn, Serving: true, Reason: "answering at 172.16.0.1, but 192.0.2.53 does not answer"}}) {
		t.Error("the DNS server counts as failed")
	}
}
