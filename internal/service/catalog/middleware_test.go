package catalog

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/ipam"
)

// labelled adds labels of the form KEY=VALUE to a container. Each key gets the prefix "traefik.".
func labelled(c directory.Container, labels string) directory.Container {
	c.Labels = map[string]string{}
	for label := range strings.FieldsSeq(labels) {
		key, value, _ := strings.Cut(label, "=")
		c.Labels["traefik."+key] = value
	}
	return c
}

func TestMissingMiddleware(t *testing.T) {
	t.Parallel()
	const (
		uses    = "enable=true http.routers.admin.middlewares="
		defines = "http.middlewares.sso.basicauth.users=secret http.middlewares.secret.compress=true"
	)
	for _, c := range []struct{ name, app, listed, outsider, want string }{
		{"left out", uses + "sso", "", defines, cause.MiddlewareMissing},
		{"with its provider", uses + "zip,sso@docker", "", defines, cause.MiddlewareMissing},
		{"capitals", "HTTP.Routers.admin.Middlewares=sso", "", defines, cause.MiddlewareMissing},
		{"TCP", "tcp.routers.admin.middlewares=sso", "", "tcp.middlewares.sso.ipallowlist.sourcerange=secret", cause.MiddlewareMissing},
		{"in a circular chain", uses + "all", "enable=true http.middlewares.all.chain.middlewares=all,sso", defines, cause.MiddlewareMissing},
		{"the listed copy is disabled", uses + "sso", "enable=false " + defines, defines, cause.MiddlewareMissing},
		{"listed without traefik.enable", uses + "sso", defines, "", cause.Discovery},
		{"nobody uses traefik.enable", "http.routers.admin.middlewares=sso", defines, defines, ""},
		{"also listed", uses + "sso", "enable=true " + defines, defines, ""},
		{"another provider", uses + "sso@file", "", defines, ""},
		{"another protocol", "tcp.routers.admin.middlewares=sso", "", defines, ""},
		{"a disabled app", uses + "sso enable=false", "", defines, ""},
		{"a disabled outsider", uses + "sso", "", "enable=false " + defines, ""},
	} {
		reports := map[ipam.NodeID]*report{
			"a": reportOf(labelled(running("vault", "10.1.0.2"), c.app), labelled(running("proxy", "10.1.0.3"), c.listed)), "b": reportOf(),
		}
		now := &directory.Snapshot{Outsiders: []directory.Container{labelled(running("gatekeeper", "10.1.1.2"), c.outsider)}}
		sent, err := json.Marshal(report{LeftOut: findLeftOut("b", now, reports, isServedElsewhere)})
		received, decodeErr := decodeReport(sent)
		if err := errors.Join(err, decodeErr); err != nil {
			t.Fatal(err)
		}
		reports["b"] = received
		var codes, reasons string
		for _, check := range traefikChecks(inputOf(reports, "").merge().findings) {
			codes, reasons = codes+check.Name, reasons+check.Reason
		}
		if codes != c.want || strings.Contains(string(sent)+reasons, "secret") {
			t.Errorf("%s: got %q, want %q: %s; the report is %s", c.name, codes, c.want, reasons, sent)
		}
		const subject = "the router admin of vault on node a uses the middleware sso of gatekeeper on node b"
		if c.want == cause.MiddlewareMissing && !strings.Contains(reasons, subject) {
			t.Errorf("%s: %s", c.name, reasons)
		}
	}
}

func TestLeftOutReachesPeers(t *testing.T) {
	t.Parallel()
	a, b := newTestNodes(t)
	for _, n := range []*testNode{a, b} {
		n.switchOn()
		n.start()
	}
	gatekeeper := labelled(running("gatekeeper", "10.1.1.2"), "http.middlewares.sso.basicauth.users=secret")
	blog, db := running("blog", "10.1.1.3"), running("db", "10.1.1.4")
	blog.Labels = map[string]string{"caddy_0": "example.com"}
	gatekeeper.Networks, blog.Networks, db.Networks = nil, nil, nil
	b.connect(gatekeeper, blog, db)
	a.connect(labelled(running("vault", "10.1.0.2"), "http.routers.admin.middlewares=sso"))
	a.warns("copy the labels traefik.http.middlewares.sso.* from gatekeeper on node b to vault on node a")
	socket := a.keeper.Load().Describe(t.Context(), ipam.DefaultNetwork)
	if got := fmt.Sprint(socket.LeftOut); got != "[{b blog running} {b gatekeeper running}]" {
		t.Errorf("the socket leaves out %s", got)
	}
}

// TestLeftOutLoginIsNotReplaced checks that another machine's middleware stands in for a left-out middleware only if
// both have the same settings.
func TestLeftOutLoginIsNotReplaced(t *testing.T) {
	t.Parallel()
	const login = "http.middlewares.sso.basicauth.users="
	for users, wantFindings := range map[string]int{"ann": 0, "ben": 1} {
		reports := map[ipam.NodeID]*report{
			"a": reportOf(labelled(running("vault", "10.1.0.2"), login+"ann")),
			"b": reportOf(labelled(running("films", "10.1.1.2"), "http.routers.films.middlewares=sso")),
		}
		now := &directory.Snapshot{Outsiders: []directory.Container{labelled(running("gatekeeper", "10.1.1.3"), login+users)}}
		reports["b"].LeftOut = findLeftOut("b", now, reports, isServedElsewhere)
		in := inputOf(reports, "")
		in.isConnected = true
		if got := in.merge().findings; len(got) != wantFindings {
			t.Errorf("users %s: got %v", users, got)
		}
	}
}

// TestLeftOutLoginServerIsNotReplaced checks that a login server in a private network of node b does not turn into the
// login server of node a, which has the same name.
func TestLeftOutLoginServerIsNotReplaced(t *testing.T) {
	t.Parallel()
	const address = "http.middlewares.sso.forwardauth.address"
	reports := map[ipam.NodeID]*report{
		"a": reportOf(running("authelia", "10.1.0.2")),
		"b": reportOf(labelled(running("films", "10.1.1.2"), "http.routers.films.middlewares=sso "+address+"=http://authelia:9091")),
	}
	private := running("authelia", "10.1.1.3")
	private.Networks, private.PlainEngine = nil, true
	reports["b"].LeftOut = findLeftOut("b", &directory.Snapshot{Outsiders: []directory.Container{private}}, reports, isServedElsewhere)
	in := inputOf(reports, "")
	in.isConnected = true
	out := in.merge()
	if got := out.containers[1].Labels["traefik."+address]; strings.Contains(got, "authelia") {
		t.Errorf("the socket serves the address %s", got)
	}
	if got := fmt.Sprint(out.findings); !strings.Contains(got, "add authelia on node b to the network") {
		t.Errorf("the findings are %s", got)
	}
}

func isServedElsewhere(directory.Container) *unrouted { return nil }
