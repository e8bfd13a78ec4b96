package integration

import (
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/testx"
)

// severalNetworks is two nodes with the networks front and data, the internal ones back and vault, a
// grant from back to data, and a project in which only a takes part.
type severalNetworks struct {
	*testing.T
	a, b *node
	addr map[string]string // by CONTAINER.NETWORK
}

// member runs a container with glibc, and waits for all its endpoints.
func (s *severalNetworks) member(n *node, id, networks, script string, labels ...string) {
	s.Helper()
	n.runContainer(testx.Run{ID: id, Image: debianName, Labels: networked(append(labels, "network", networks)...), Args: []string{"sh", "-c", script + "exec sleep 1d"}})
	s.awaitNetworks(n, id, networks)
}

func (s *severalNetworks) awaitNetworks(n *node, id, networks string) {
	s.Helper()
	n.eventually(id+" is in "+networks, func() error {
		var list struct{ Items []endpoint }
		if err := json.Unmarshal([]byte(n.cli("endpoint", "ls", "-o", "json")), &list); err != nil {
			return err
		}
		var got []string
		for _, e := range list.Items {
			if e.Container == id && e.State == "attached" {
				got, s.addr[id+"."+e.Network] = append(got, e.Network), e.Address
			}
		}
		if !slices.Equal(got, strings.Split(networks, ",")) {
			return fmt.Errorf("%+v", list.Items)
		}
		return nil
	})
}

// resolves waits for answers given as NAME=CONTAINER.NETWORK, NAME=ADDRESS or, for none, NAME=.
func (s *severalNetworks) resolves(n *node, id string, answers ...string) {
	s.Helper()
	var script, want strings.Builder
	for _, answer := range answers {
		name, value, _ := strings.Cut(answer, "=")
		if a, ok := s.addr[value]; ok {
			value = a
		}
		fmt.Fprintf(&script, "echo %s=$(getent ahostsv4 %[1]s | awk '/STREAM/ {print $1}');", name)
		fmt.Fprintf(&want, "%s=%s\n", name, value)
	}
	n.eventually(id+" resolves\n"+want.String(), func() error {
		if got, err := n.exec(id, "sh", "-c", script.String()); err != nil || strings.TrimSpace(got) != strings.TrimSpace(want.String()) {
			return fmt.Errorf("%s: %w", got, err)
		}
		return nil
	})
}

// TestNamesInSeveralNetworks: a container resolves exactly the names of its networks, and check,
// trace and ping understand its interfaces.
func TestNamesInSeveralNetworks(t *testing.T) {
	t.Parallel()
	nodes := startClusterOf(t, 2, nodeOptions{images: []testx.Image{debian(t)}})
	s := &severalNetworks{T: t, a: nodes[0], b: nodes[1], addr: map[string]string{}}
	a, b := s.a, s.b
	for _, args := range []string{"create front", "create data", "create back --internal", "create vault --internal", "allow back data"} {
		a.cli(append([]string{"network"}, strings.Fields(args)...)...)
	}
	for _, network := range []string{"front", "data", "back", "vault"} {
		a.followed(network)
	}
	if _, err := a.client().UpProject(t.Context(), api.ProjectSpec{Name: "shop", Networks: []api.ProjectNetwork{{Name: "shop"}}}); err != nil {
		t.Fatal(err)
	}
	const resolver = "192.0.2.2" // b's host
	resolverIn(t, b.host, resolver+":53", "www.example.test.")
	s.member(b, "web", "front", "")
	s.member(b, "db", "back", "", "aliases.back", "My_DB,db.local")
	s.member(b, "store", "data", "")
	s.member(b, "app", "front,back", "", "service", "api", "ready", "tcp:8080", "aliases.front", "shopfront")
	s.member(a, "worker", "vault,back", "", "dns", resolver)
	s.resolves(a, "worker", "db=db.back", "app=app.back", "web=", "shopfront=", "database=", "secret.example.test=")
	s.member(a, "proxy", "back,front,default,shop", "getent ahostsv4 web database >/dev/shm/first 2>&1;", "links", "db:database", "dns", resolver)

	s.names()
	a.cli("network", "set", "back", "--add-subnet", "10.78.0.0/24") // running containers need a route to it
	s.diagnosis()
	s.faults()

	a.cli("endpoint", "attach", "worker", "--network", "front")
	s.resolves(a, "worker", "web=web.front", "app=app.back", "www.example.test=192.0.2.80")
	a.cli("endpoint", "detach", "--yes", "worker", "--network", "vault")
	s.resolves(a, "worker", "web=web.front", "app=app.back")
	a.cli("endpoint", "detach", "--yes", "worker", "--network", "back")
	s.resolves(a, "worker", "db=", "app=app.front")

	_ = a.stopAgent(syscall.SIGKILL) // its exit status is the signal
	s.resolves(a, "proxy", "web=web.front", "app=app.back", "database=db.back", "www.example.test=192.0.2.80")
	if out := a.cli("dns", "query", "--container", "proxy", "web"); !strings.Contains(out, s.addr["web.front"]) {
		t.Errorf("dns query without an agent:\n%s", out)
	}
}

func (s *severalNetworks) names() {
	a, b := s.a, s.b
	s.resolves(a, "proxy", "web=web.front", "db=db.back", "my_db=db.back", "db.local.stellar.internal=db.back", "database=db.back", "app=app.back",
		"shopfront=", "api=", "app.front.stellar.internal=app.front", "db.front.stellar.internal=", "store.data.stellar.internal=store.data", "www.example.test=192.0.2.80")
	s.resolves(b, "app", "proxy=proxy.front", "worker=worker.back")
	if first, err := a.exec("proxy", "cat", "/dev/shm/first"); !strings.Contains(first, s.addr["web.front"]) || !strings.Contains(first, s.addr["db.back"]) {
		s.Errorf("the first instruction resolved: %q, %v", first, err)
	}

	// Readiness counts at each address, and the container stays one replica.
	listen := func(network string) {
		var l net.Listener
		inside(s, b.pidOf("app"), func() (err error) { l, err = net.Listen("tcp4", s.addr["app."+network]+":8080"); return err })
		s.Cleanup(func() { _ = l.Close() })
	}
	listen("back")
	s.resolves(a, "proxy", "api=app.back", "api.front.stellar.internal=")
	listen("front")
	s.resolves(a, "proxy", "api=app.back", "api.front.stellar.internal=app.front", "shopfront=app.front")

	if out := a.cli("dns", "query", "--container", "proxy", "database"); !strings.Contains(out, s.addr["db.back"]) {
		s.Errorf("dns query for a link:\n%s", out)
	}
	a.refuses(4, "the name exists in network front", "dns", "query", "--container", "worker", "web")
	a.refuses(4, "no running container", "dns", "query", "--container", "web", "db")
}

func (s *severalNetworks) diagnosis() {
	a := s.a
	for _, way := range []struct{ from, to, source, target string }{
		{"proxy", "web", "proxy.front", "web.front"}, {"proxy", "app", "proxy.back", "app.back"}, {"app", "proxy", "app.front", "proxy.front"},
		{"worker", "proxy", "worker.back", "proxy.back"}, {"proxy", "store", "proxy.back", "store.data"}, {"proxy.front", "app", "proxy.front", "app.front"},
	} {
		r, err := a.trace(way.from, way.to)
		if text := r.String(); err != nil || !strings.Contains(text, "attached, "+s.addr[way.source]) || !strings.Contains(text, "attached, "+s.addr[way.target]) {
			s.Errorf("trace %s %s is not from %s to %s: %v\n%s", way.from, way.to, way.source, way.target, err, text)
		}
		if out := a.cli("ping", "-c", "1", "--from", way.from, way.to); !strings.Contains(out, s.addr[way.target]) {
			s.Errorf("ping from %s is not to %s:\n%s", way.from, way.target, out)
		}
	}
	for _, way := range [][3]string{{"worker", "web", "network-apart"}, {"worker", "203.0.113.7", "network-apart"}, {"store", "proxy", "network-apart"}} {
		if code, text := a.causeOf(way[0], way[1]); code != way[2] {
			s.Errorf("trace %s %s finds %q, want %q:\n%s", way[0], way[1], code, way[2], text)
		}
	}
	a.eventually("check finds nothing about containers, names and networks", func() error {
		out, err := a.run("check", "--all-nodes")
		if err != nil || strings.Contains(out, "default/") || strings.Contains(out, "name-") || strings.Contains(out, "network-") {
			return fmt.Errorf("%s: %w", out, err)
		}
		return nil
	})
}

// faults breaks proxy's second interface in each way that only a container in several networks has.
func (s *severalNetworks) faults() {
	a, back := s.a, s.addr["proxy.back"]
	pid := strconv.Itoa(a.pidOf("proxy"))
	for _, f := range []struct{ script, from, to, says string }{
		{"ip rule del from " + back, "192.0.2.1", back, "source rule"},
		{"ip route flush match " + s.addr["store.data"] + " dev eth0", "proxy", "store", "network data"},
		{"ip route flush match " + s.addr["db.back"] + " dev eth0", "proxy", "db", "network back"},
		{"ip route del 10.78.0.0/24", "", "", "network back (10.78.0.0)"}, // no container is there
	} {
		if out, err := a.host.Output("nsenter", "-t", pid, "-n", "sh", "-c", f.script); err != nil {
			s.Fatalf("%s: %v\n%s", f.script, err, out)
		}
		if out, _ := a.run("check"); !strings.Contains(out, "container-route") || !strings.Contains(out, f.says) { // it exits with an error
			s.Errorf("check after %s does not name the %s:\n%s", f.script, f.says, out)
		}
		if f.from != "" {
			if code, text := a.causeOf(f.from, f.to); code != "container-route" {
				s.Errorf("trace after %s finds %q:\n%s", f.script, code, text)
			}
		}
		a.cli("endpoint", "repair", "default/proxy")
		a.checkFinds("proxy", "")
	}
}
