package portadmin

import (
	"strings"
	"testing"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/network/forwards"
	"stellar.io/stellar/ipam"
)

func TestNamesakeFinding(t *testing.T) {
	t.Parallel()
	stored, err := parseForward("server", "private:2222", "git:22")
	if err != nil {
		t.Fatal(err)
	}
	stored.Network = "apps"
	f := Describe(stored)
	if found := namesakeFinding(f, nil, true); found.Code != "" {
		t.Errorf("a unique target gets the warning %+v", found)
	}
	all := []namesake{
		{Namesake: zone.Namesake{Container: "code-git-1", Node: "server", UniqueName: "code-git-1"}},
		{Namesake: zone.Namesake{Container: "git", Node: "home"}},
	}
	const remove = "stellar port rm private:2222/tcp --node server && "
	const want = "for code-git-1 on node server, type `" + remove + "stellar port add private:2222/tcp code-git-1:22 --network apps --node server`; or " +
		"for git on node home, recreate it with the label stellar.io/aliases=git-home, and type `" +
		remove + "stellar port add private:2222/tcp git-home:22 --network apps --node server`"
	if got := hint.Checked(namesakeFinding(f, all, true).Mend); got != want {
		t.Errorf("the fix is %q, want %q", got, want)
	}
	if got := namesakeFinding(f, all, false).Mend; got != strings.ReplaceAll(want, remove, "") {
		t.Errorf("the fix of a dry run is %q", got)
	}
}

func TestAdviceForPinnedPort(t *testing.T) {
	t.Parallel()
	port, err := parseForward("server", "443", "traefik")
	if err != nil {
		t.Fatal(err)
	}
	port.Network, port.AllowFrom = "proxy", "203.0.113.7/32"
	port.Pin = ipam.PortTarget{Node: "home", Project: "edge", Service: "traefik", Connected: true}
	d := forwards.Directory{Ports: []ipam.PortForward{port}}
	for _, name := range []string{"server", "home", "attic", "shed"} {
		d.Machines = append(d.Machines, forwards.Machine{ID: ipam.NodeID(name), Name: name, Level: ipam.Level})
	}
	attic := zone.Host{Node: "attic", Network: "proxy", Owner: "moby/1", Name: "lan-traefik-1", Project: "lan", Services: []string{"traefik"}}
	shed := zone.Host{Node: "shed", Network: "proxy", Owner: "stellar-external/traefik", Name: "traefik"}
	move := func(name string) string {
		return "`stellar port rm 443/tcp --node server && stellar port add 443/tcp " + name + ":443 --network proxy --node server --allow-from 203.0.113.7/32`"
	}
	const start = "start service traefik of project edge on node home; or "
	for want, hosts := range map[string][]zone.Host{
		start + "to let the port follow the name again, type " + move("traefik"):           nil,
		start + "to move the port to lan-traefik-1 on node attic, type " + move("traefik"): {attic},
		start + "for lan-traefik-1 on node attic, type " + move("lan-traefik-1") + "; or for traefik on node shed, " +
			"add that external service again with the name traefik-shed, and type " + move("traefik-shed"): {attic, shed},
	} {
		d.Hosts = hosts
		_, routes := forwards.Planner{Directory: d, Self: "server"}.Plan()
		found := withMoveAdvice(routes[0].Problem, Describe(port), excludedFrom(d, port, hosts))
		if got := hint.Checked(found.Mend); got != want || found.Code != cause.PortForward {
			t.Errorf("the fix of %q is\n%s\nwant\n%s", found.Message, got, want)
		}
	}
}
