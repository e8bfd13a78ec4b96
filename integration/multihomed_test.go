package integration

import (
	"encoding/json"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// awaitNetworks waits until `endpoint inspect` shows a container in exactly these networks, all
// attached, and returns its endpoints. A star follows the network with the default route.
func (n *node) awaitNetworks(id, want string) (all []endpoint) {
	n.t.Helper()
	n.eventually(id+" is in "+want, func() error {
		type detail struct {
			endpoint
			DefaultRoute bool
		}
		var first struct {
			detail
			OtherEndpoints []detail
		}
		out, err := n.run("endpoint", "inspect", id, "-o", "json")
		if err != nil {
			return err
		}
		if err := json.Unmarshal([]byte(out), &first); err != nil {
			return err
		}
		var got []string
		all = nil
		for _, d := range append([]detail{first.detail}, first.OtherEndpoints...) {
			if d.State != "attached" {
				return fmt.Errorf("%+v", d)
			}
			all = append(all, d.endpoint)
			if d.DefaultRoute {
				d.Network += "*"
			}
			got = append(got, d.Network)
		}
		if strings.Join(got, " ") != want {
			return fmt.Errorf("it is in %v", got)
		}
		return nil
	})
	return all
}

// serves is a program that answers HTTP at port 80 with its name.
func serves(name string) []string {
	return []string{"/bin/busybox", "sh", "-c", "busybox ip -o -4 address; mkdir -p /www; echo " + name + " >/www/index.html; exec busybox httpd -f -h /www"}
}

// TestContainerInSeveralNetworks: by label, behind stellar-runc, by hand and by nerdctl's --net.
func TestContainerInSeveralNetworks(t *testing.T) {
	t.Parallel()
	b := startNerdctlNode(t, nodeOptions{})
	b.cli("network", "create", "front")
	b.cli("network", "create", "back", "--internal")
	b.cli("network", "create", "third")
	peers := map[string]endpoint{}
	for _, network := range []string{"default", "front", "back", "third"} {
		peers[network] = b.in(network, "in-"+network)
	}
	published := func(port, want string) {
		t.Helper()
		b.eventually("port "+port+" leads to "+want, func() error {
			out, err := b.host.Output("busybox", "wget", "-qO-", "http://127.0.0.1:"+port+"/")
			if err == nil && strings.TrimSpace(out) != want {
				err = fmt.Errorf("answer %q", out)
			}
			return err
		})
	}

	for id, flags := range map[string][]string{"web": nil, "wrapped": {"--runc-binary", runcWrapper(t)}} {
		labels := networked("network", "back,front", "aliases.back", id+"-api", "strict", "true")
		if id == "web" {
			labels["stellar.io/publish"] = "8080:80"
		}
		b.runContainer(testx.Run{ID: id, Labels: labels, Flags: flags, Args: serves(id)})
		var all []endpoint
		// inspect makes one call per endpoint, and the hold may end between them.
		b.eventually(id+" has one grade in both networks", func() error {
			all = b.awaitNetworks(id, "back front*")
			if all[0].Ready != all[1].Ready {
				return fmt.Errorf("%+v", all)
			}
			return nil
		})
		var saw string
		b.eventually(id+" has listed its addresses", func() (err error) {
			if saw, err = b.containerd.Logs("default", id); err == nil && saw == "" {
				err = fmt.Errorf("no output of %s", id)
			}
			return err
		})
		for _, e := range all {
			if id == "wrapped" && e.Ready != "sync" || e.Ready != "late" && !strings.Contains(saw, " "+e.Address+"/") {
				t.Errorf("%s was ready %q in %s, and its first program saw:\n%s", id, e.Ready, e.Network, saw)
			}
		}
	}
	b.reaches("web", "in-front")
	b.reaches("web", "in-back")
	b.reaches("in-back", "web-api")
	b.cannot("in-front", "web-api.front.stellar.internal.") // in full: the node has no resolver to forward to
	b.cannot("in-front", peers["back"].Address)
	published("8080", "web")

	// The routes of the second network follow its grants.
	b.cli("network", "allow", "back", "third")
	b.reaches("web", peers["third"].Address)

	kept := b.awaitNetworks("web", "back front*")[0]
	b.cli("endpoint", "attach", "web", "--network", "default")
	b.cli("--yes", "endpoint", "detach", "web", "--network", "front")
	b.awaitNetworks("web", "back default*")
	published("8080", "web")
	if err := b.stopAgent(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	b.startAgent()
	if now := b.awaitNetworks("web", "back default*")[0]; now.Address != kept.Address || now.Ready != "adopted" {
		t.Errorf("after a restart of the agent: %+v, before: %+v", now, kept)
	}
	b.reaches("web", "in-default")
	b.reaches("web", "in-back")
	b.cannot("web", peers["front"].Address)
	if out := b.cli("--yes", "endpoint", "detach", "wrapped"); strings.Count(out, "wrapped") != 2 {
		t.Errorf("detach does not print both endpoints:\n%s", out)
	}
	b.await("wrapped", "")

	b.stellar("cni", "install", "--network", "back")
	b.stellar("cni", "install", "--network", "front")
	b.nerd(append([]string{"run", "-d", "--pull=never", "--name", "proxy", "--net", "back", "--net", "front", "-p", "8081:80", testx.BusyboxName}, serves("proxy")...)...)
	before := b.awaitNetworks("proxy", "back front*")
	b.nerd("restart", "-t", "0", "proxy")
	for i, e := range b.awaitNetworks("proxy", "back front*") {
		if e.Address != before[i].Address {
			t.Errorf("after a restart: %+v, before: %+v", e, before[i])
		}
		b.reaches("in-"+e.Network, "proxy."+e.Network+".stellar.internal.")
		b.reaches(e.Container, "in-"+e.Network)
	}
	published("8081", "proxy")
	b.finds()
	b.checked()
}
