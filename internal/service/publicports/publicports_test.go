package publicports

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/ipam"
)

func addresses(text string) (all []netip.Addr) {
	for word := range strings.FieldsSeq(text) {
		all = append(all, netip.MustParseAddr(word))
	}
	return all
}

func TestOpenAt(t *testing.T) {
	t.Parallel()
	public, private := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("10.0.0.5")
	server := host{own: addresses("2001:db8::1 192.0.2.1 192.0.2.2"), advertised: public, link: private}
	cloud := host{advertised: public, link: private}
	home := host{own: addresses("2001:db8::9"), link: private}
	for _, tt := range []struct {
		name       string
		host       host
		bound      string
		servesIPv6 bool
		want       string
	}{
		{"all addresses", server, "", true, "[192.0.2.1 192.0.2.2 2001:db8::1]"},
		{"a container without IPv6", server, "", false, "[192.0.2.1 192.0.2.2]"},
		{"all IPv4 addresses", server, "0.0.0.0", false, "[192.0.2.1 192.0.2.2]"},
		{"all IPv6 addresses", server, "::", true, "[2001:db8::1]"},
		{"a second public address", server, "192.0.2.2", false, "[192.0.2.2]"},
		{"loopback", server, "127.0.0.1", false, "[]"},
		{"a provider's private network", server, "10.0.0.5", false, "[]"},
		{"behind a 1:1 NAT", cloud, "", true, "[192.0.2.1]"},
		{"the inner address of a 1:1 NAT", cloud, "10.0.0.5", false, "[192.0.2.1]"},
		{"another private address behind a 1:1 NAT", cloud, "172.17.0.1", false, "[]"},
		{"a home with IPv6", home, "", true, "[2001:db8::9]"},
		{"an IPv4 port at home", home, "", false, "[]"},
	} {
		bound, _ := netip.ParseAddr(tt.bound) // "" gives the zero Addr.
		if got := fmt.Sprint(tt.host.openAt(bound, tt.servesIPv6)); got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}

func TestListsForwarded(t *testing.T) {
	t.Parallel()
	private := netip.MustParseAddr("10.0.0.5")
	server := host{own: addresses("192.0.2.1"), link: private}
	for _, tt := range []struct {
		name  string
		host  host
		bound string
		want  bool
	}{
		{"a server", server, "", true},
		{"a server's private address", server, "10.0.0.5", false},
		{"a cloud node that has not learned its address", host{link: private}, "", true},
		{"that node with IPv6", host{own: addresses("2001:db8::9"), link: private}, "", true},
		{"that node's inner address", host{link: private}, "10.0.0.5", true},
		{"another address of that node", host{link: private}, "172.17.0.1", false},
		{"a home behind a NAT", host{link: private, hidden: true}, "", false},
	} {
		bound, _ := netip.ParseAddr(tt.bound) // "" gives the zero Addr.
		if got := tt.host.listsForwarded(bound); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}

func TestAdmitsInternet(t *testing.T) {
	t.Parallel()
	for list, want := range map[ipam.AllowFrom]bool{"": true, "203.0.113.7/32": true, "private,203.0.113.7/32": true, "private": false, "192.168.1.0/24": false, "none": false} {
		if got := admitsInternet(api.PublicPort{PublishedPort: api.PublishedPort{Reach: "anyone"}, AllowFrom: list}); got != want {
			t.Errorf("allow-list %q: got %v, want %v", list, got, want)
		}
	}
	if admitsInternet(api.PublicPort{PublishedPort: api.PublishedPort{Reach: "private"}}) {
		t.Error("a private port admits the internet")
	}
}

func TestDockerPortsBecomeRanges(t *testing.T) {
	t.Parallel()
	c := directory.Container{ListedPorts: []dockerstate.ListedPort{{IP: "", PrivatePort: 5432, PublicPort: 0, Type: "tcp"}, {IP: "0.0.0.0", PrivatePort: 80, PublicPort: 8080, Type: "tcp"}, {IP: "127.0.0.1", PrivatePort: 81, PublicPort: 8081, Type: "tcp"}, {IP: "::", PrivatePort: 82, PublicPort: 8082, Type: "tcp"}}}
	for port := uint16(10000); port < 13000; port++ { // Docker's limit is higher than Stellar's limit for its own ports.
		c.ListedPorts = append(c.ListedPorts, dockerstate.ListedPort{IP: "0.0.0.0", PrivatePort: port, PublicPort: port, Type: "udp"}, dockerstate.ListedPort{IP: "::", PrivatePort: port, PublicPort: port, Type: "udp"})
	}
	var got []string
	for _, p := range publishedByDocker(c) {
		got = append(got, fmt.Sprint(p, " ", p.IPv6))
	}
	want := []string{
		"10000-12999:10000-12999/udp (anyone) true", "0.0.0.0:8080:80/tcp (anyone) false", "127.0.0.1:8081:81/tcp (host) false", "[::]:8082:82/tcp (anyone) true",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestMerge(t *testing.T) {
	t.Parallel()
	forward := func(number int, targetNode, program string) api.PublicPort {
		port := api.PublicPort{Node: "server", Kind: api.PublicForwarded, PublishedPort: api.PublishedPort{HostPort: number}, TargetNode: targetNode}
		if program != "" {
			port.Proxy = &api.Proxy{Program: program}
		}
		return port
	}
	view := merge(map[string]api.PublicView{
		"server": {Items: []api.PublicPort{forward(443, "home", ""), forward(80, "", ""), forward(81, "attic", ""), forward(82, "shed", "")}},
		// Port 99 is not public, and the listener has not chosen attic's replica of port 443.
		"attic": {Items: []api.PublicPort{forward(443, "attic", "replica"), forward(99, "attic", "private")}},
		"home":  {Items: []api.PublicPort{forward(443, "home", "chosen"), forward(80, "home", "listener is silent")}},
		"shed":  {Gaps: []api.CheckFinding{{Node: "shed"}}},
	})
	var got []string
	for _, port := range view.Items {
		got = append(got, fmt.Sprint(port.HostPort, " ", port.TargetNode, " ", port.Proxy))
	}
	for _, gap := range view.Gaps {
		got = append(got, "gap on "+gap.Node)
	}
	want := []string{"80 home &{listener is silent  []}", "81 attic <nil>", "82 shed <nil>", "443 home &{chosen  []}", "gap on attic", "gap on shed"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
