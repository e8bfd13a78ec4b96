package portadmin

import (
	"testing"

	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/internal/network/forwards"
	"stellar.io/stellar/ipam"
)

const addProxyPort = "type on node server: `stellar port add 443/tcp traefik:443 --network "

// pinFix returns the fix that pins the port of proxyPort to a project's service.
func pinFix(node, project, network string) string {
	return "to pin the port to service traefik of project " + project + " on node " + node + ", " +
		addProxyPort + network + " --node server --pin " + node + "/" + project + "`"
}

func TestClosedPortNamesItsCause(t *testing.T) {
	t.Parallel()
	const (
		stopped = "the port is closed, because its target, service traefik of project edge on node home, does not run in network proxy"
		removed = "the port is closed, because its target was service traefik of project edge on node home, and that node has been removed"
		running = "; running under that name: service traefik of project "
		up      = "to start the target, type in the project's folder on node home: `stellar compose up -d traefik`"
		hidden  = "a private address in place of each visitor's"
	)
	edge := proxyPort(traefikOf("home", "edge"), false)
	nas := proxyPort(ipam.NameOwner{Node: "home", Name: "traefik", External: true, Namespace: external.Namespace}, false)
	removeHome := ipam.RemoveNode{Node: nodeID("home")}
	for _, tt := range []struct {
		name                string
		commands            []ipam.Command
		hosts               []string
		start, message, fix string
	}{
		{name: "a project that is down", commands: []ipam.Command{edge}, message: stopped, fix: up},
		{
			name: "a stopped container", commands: []ipam.Command{edge}, start: "docker start edge-traefik-1",
			message: stopped, fix: "to start the target, type on node home: `docker start edge-traefik-1`",
		},
		{
			name: "a namesake on another machine", commands: []ipam.Command{edge}, hosts: []string{"attic lan proxy"},
			message: stopped + running + "lan on node attic", fix: up + "; or " + pinFix("attic", "lan", "proxy"),
		},
		{
			name: "a renamed folder", commands: []ipam.Command{edge}, hosts: []string{"home stacks proxy"},
			message: stopped + running + "stacks on node home", fix: pinFix("home", "stacks", "proxy") + "; or " + up,
		},
		{
			name: "a renamed folder with its network", commands: []ipam.Command{edge, ipam.RemoveNetwork{Name: "proxy"}}, hosts: []string{"home forge front"},
			message: stopped + running + "forge on node home in network front", fix: pinFix("home", "forge", "front"),
		},
		{
			name: "the target in another network", commands: []ipam.Command{edge}, hosts: []string{"home edge front"},
			message: stopped + running + "edge on node home in network front", fix: pinFix("home", "edge", "front"),
		},
		{name: "another network of another machine", commands: []ipam.Command{edge}, hosts: []string{"attic lan front"}, message: stopped, fix: up},
		{
			name: "a removed machine", commands: []ipam.Command{edge, removeHome}, hosts: []string{"attic edge proxy"},
			message: removed + running + "edge on node attic", fix: pinFix("attic", "edge", "proxy"),
		},
		{
			name: "no recorded target", commands: []ipam.Command{edge.Add},
			message: "the port is closed, because it has no recorded target", fix: "start a target, and then " + addProxyPort + "proxy --node server --pin NODE`",
		},
		{
			name: "a missing external service", commands: []ipam.Command{nas},
			message: "the port is closed, because its target, external service traefik on node home, is missing from network proxy",
			fix:     "to add the external service again, type on node home: `stellar service add traefik ADDRESS --network proxy --port 443`",
		},
		{
			name: "hidden visitors", commands: []ipam.Command{nas}, hosts: []string{"home external proxy"},
			message: "the port is closed: external service traefik on node home would see " + hidden,
			fix:     masqueradeAdvice + ", and then " + addProxyPort + "proxy --node server --masquerade`",
		},
		{
			name: "an external namesake", commands: []ipam.Command{edge}, hosts: []string{"attic external proxy"},
			message: stopped + "; running under that name: external service traefik on node attic",
			fix: up + "; or to pin the port to external service traefik on node attic, which sees " + hidden + ", " +
				addProxyPort + "proxy --node server --pin attic/traefik --masquerade`",
		},
	} {
		c := testCluster(t, tt.hosts, tt.commands...)
		_, routes := forwards.Planner{Directory: c.withPort(c.Ports[0]), Self: nodeID("server")}.Plan()
		found := c.withFix(routes[0], tt.start)
		if fix := hint.Checked(found.Mend); found.Message != tt.message || fix != tt.fix {
			t.Errorf("%s: got\n%s\n%s\nwant\n%s\n%s", tt.name, found.Message, fix, tt.message, tt.fix)
		}
	}
}
