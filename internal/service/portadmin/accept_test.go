package portadmin

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/internal/network/forwards"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
)

func nodeID(name string) ipam.NodeID { return ipam.NodeID(fmt.Sprintf("%032x", name)) }

// testCluster returns the nodes server, home and attic on one LAN, with the networks proxy and front, after the given
// commands. Each description of the form "NODE PROJECT NETWORK" adds that project's service traefik. The project
// "external" stands for an external service of that name.
func testCluster(t *testing.T, descriptions []string, more ...ipam.Command) cluster {
	t.Helper()
	commands := []ipam.Command{
		ipam.InitCluster{ClusterID: "c0ffee00c0ffee00c0ffee00c0ffee00", Network: ipam.DefaultNetwork, Prefix: netip.MustParsePrefix("172.16.0.0/12"), SubnetBits: 22},
		ipam.CreateNetwork{Name: "proxy", Prefix: netip.MustParsePrefix("10.1.0.0/16"), SubnetBits: 24, Namespaces: "*"},
		ipam.CreateNetwork{Name: "front", Prefix: netip.MustParsePrefix("10.2.0.0/16"), SubnetBits: 24, Namespaces: "*"},
	}
	for i, name := range []string{"server", "home", "attic"} {
		commands = append(commands,
			ipam.RegisterNode{Node: nodeID(name), Name: name, MachineID: name, Address: fmt.Sprintf("192.168.1.%d:9640", i+1), Version: "v9", Mode: ipam.ModeBridge, Role: ipam.RoleServer},
			ipam.ClaimSubnet{Node: nodeID(name), Network: ipam.DefaultNetwork})
	}
	data, err := ipam.Envelope{Commands: append(commands, more...)}.Encode()
	if err != nil {
		t.Fatal(err)
	}
	s := ipam.New()
	out, err := s.Apply(1, data)
	for _, r := range out.Results {
		err = errors.Join(err, r.Err)
	}
	if err != nil {
		t.Fatal(err)
	}
	c := cluster{Directory: forwards.DirectoryOf(replica.View{State: s}), state: s}
	for i, m := range c.Machines {
		c.Machines[i].Side = routes.Side{LAN: m.Name, Tunnels: true}
	}
	for i, description := range descriptions {
		words := strings.Fields(description)
		h := zone.Host{
			Addr: netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)}), Node: nodeID(words[0]), Project: words[1], Network: words[2],
			Owner: "moby/" + words[1], Name: words[1] + "-traefik-1", Services: []string{"traefik"},
		}
		if h.Project == "external" {
			h.Owner, h.Name, h.Project, h.Services = external.Namespace+"/traefik", "traefik", "", nil
		}
		c.hosts = append(c.hosts, h)
	}
	return c
}

func traefikOf(node, project string) ipam.NameOwner {
	return ipam.NameOwner{Node: node, Project: project, Service: "traefik", Namespace: ipam.DefaultNamespace}
}

// proxyPort returns the command that forwards port 443 of the node server to a target called traefik in network proxy.
func proxyPort(pin ipam.NameOwner, masquerade bool) ipam.AddPinnedPortForward {
	port := ipam.ListenPort{Node: "server", Protocol: ipam.ProtocolTCP, Port: 443, Count: 1}
	add := ipam.AddPortForward{ListenPort: port, Network: "proxy", Target: "traefik", TargetPort: 443, AllowFrom: "203.0.113.7/32"}
	return ipam.AddPinnedPortForward{Add: add, Pin: pin, Masquerade: masquerade}
}

// outcome describes the result of `port add 443 traefik`, or its refusal with the hint.
func outcome(c cluster, s api.PortForwardSpec) string {
	f, err := parseForward("server", "443", "traefik")
	var add addition
	if err == nil {
		add, err = c.accept(f, s)
	}
	if err == nil {
		err = refuseHiddenClients(add)
	}
	if refusal, ok := errors.AsType[*api.Error](err); ok {
		return refusal.Error() + " | " + refusal.Hint
	}
	return fmt.Sprintf("%s in %s, masquerade %t, written %t", add.Pin, add.Network, add.Masquerade, add.writesPin)
}

func TestNewPortRecordsItsTarget(t *testing.T) {
	t.Parallel()
	const edge, lan = "home edge proxy", "attic lan proxy"
	for _, tt := range []struct {
		name  string
		hosts []string
		spec  api.PortForwardSpec
		want  string
	}{
		{"one target", []string{edge}, api.PortForwardSpec{}, "service traefik of project edge on node home in proxy, masquerade false, written true"},
		{
			"several targets", []string{edge, "attic a;b proxy"}, api.PortForwardSpec{},
			"2 unrelated targets are called traefik in network proxy | for service traefik of project edge on node home, use --pin home/edge; " +
				"or for service traefik of project a;b on node attic, use --pin 'attic/a;b'",
		},
		{"a target on the port's node", []string{edge, "server own proxy", lan}, api.PortForwardSpec{}, "service traefik of project own on node server in proxy"},
		{"two targets on the port's node", []string{edge, "server a proxy", "server b proxy"}, api.PortForwardSpec{}, "3 unrelated targets are called traefik"},
		{"a chosen node beside the port's", []string{edge, "server own proxy"}, api.PortForwardSpec{Pin: "home"}, "service traefik of project edge on node home in proxy"},
		{"a chosen node", []string{edge, lan}, api.PortForwardSpec{Pin: "Attic"}, "service traefik of project lan on node attic in proxy"},
		{"a node with two targets", []string{edge, "home lan proxy"}, api.PortForwardSpec{Pin: "home"}, `--pin "home" matches 2 unrelated targets`},
		{"a misspelt project", []string{edge}, api.PortForwardSpec{Pin: "home/egde"}, "matches no running target called traefik in network proxy | start that target first; or for"},
		{"no target", nil, api.PortForwardSpec{Network: "proxy"}, "no running container is called traefik in network proxy | start it first; or pin the port in advance"},
		{"a future service", nil, api.PortForwardSpec{Network: "proxy", Pin: "home/edge"}, "service traefik of project edge on node home in proxy"},
		{"a future container", nil, api.PortForwardSpec{Network: "proxy", Pin: "home"}, "container traefik on node home in proxy"},
		{
			"an external service", []string{"home external proxy"}, api.PortForwardSpec{},
			"external service traefik on node home would see a private address in place of each visitor's | " + masqueradeAdvice + ", and then add --masquerade",
		},
		{"with --masquerade", []string{"home external proxy"}, api.PortForwardSpec{Masquerade: new(true)}, "external service traefik on node home in proxy, masquerade true"},
	} {
		if got := outcome(testCluster(t, tt.hosts), tt.spec); !strings.Contains(got, tt.want) {
			t.Errorf("%s: got\n%s\nwant\n%s", tt.name, got, tt.want)
		}
	}
}

func TestRepeatedPortKeepsItsTarget(t *testing.T) {
	t.Parallel()
	const edge, lan, kept = "home edge proxy", "attic lan proxy", "service traefik of project edge on node home in proxy, "
	for _, tt := range []struct {
		name  string
		hosts []string
		spec  api.PortForwardSpec
		want  string
	}{
		{"beside a namesake", []string{edge, lan}, api.PortForwardSpec{}, kept + "masquerade true, written false"},
		{"with only a namesake", []string{lan, "attic red front"}, api.PortForwardSpec{}, kept + "masquerade true, written false"},
		{"the same pin", []string{edge}, api.PortForwardSpec{Pin: "home"}, kept + "masquerade true"},
		{"the same pin, stopped", []string{lan}, api.PortForwardSpec{Pin: "home"}, kept + "masquerade true"},
		{"--masquerade=false", []string{edge}, api.PortForwardSpec{Masquerade: new(false)}, kept + "masquerade false, written true"},
		{"another target", []string{lan}, api.PortForwardSpec{Pin: "attic"}, "project lan on node attic in proxy, masquerade false"},
		{"another network", []string{"home edge front"}, api.PortForwardSpec{Pin: "home"}, "project edge on node home in front"},
		{"another network without --pin", []string{"home edge front"}, api.PortForwardSpec{Network: "front"}, "to move it to network front, add --pin"},
	} {
		if got := outcome(testCluster(t, tt.hosts, proxyPort(traefikOf("home", "edge"), true)), tt.spec); !strings.Contains(got, tt.want) {
			t.Errorf("%s: got\n%s\nwant\n%s", tt.name, got, tt.want)
		}
	}
}

func TestReopenedPortKeepsItsPin(t *testing.T) {
	t.Parallel()
	f := testCluster(t, nil, proxyPort(traefikOf("home", "edge"), false)).Ports[0]
	f.Private = true
	if got := reopenCommand(f, netip.MustParseAddr("198.51.100.1")); !strings.HasSuffix(got, " --pin home/edge") {
		t.Errorf("the command is %q", got)
	}
}
