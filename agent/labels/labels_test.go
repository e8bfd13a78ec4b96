package labels

import (
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/enginestate/nerdctlstate"
	"stellar.io/stellar/ipam"
)

func TestParseWish(t *testing.T) {
	t.Parallel()
	type m = map[string]string
	image := func(labels, brought m) events.Container {
		return events.Container{Labels: labels, HasImage: true, ImageKnown: true, ImageLabels: brought}
	}
	tests := []struct {
		name   string
		in     events.Container
		trust  Trust
		want   *Wish
		reason string // of the rejection
	}{
		{name: "nothing of ours", in: image(m{"app": "web"}, nil)},
		{name: "ours, but no network asked for", in: image(m{IP: "172.16.0.9"}, nil)},
		{name: "true", in: image(m{Network: "true"}, nil), want: &Wish{Network: "default", Source: "label"}},
		{name: "by name", in: image(m{Network: "default"}, nil), want: &Wish{Network: "default", Source: "label"}},
		{name: "false", in: image(m{Network: "false", "stellar.io/nonsense": "x"}, nil)},
		{name: "none", in: image(m{Network: "none"}, nil)},
		{name: "everything", in: image(m{
			Network: "true", IP: "172.16.0.9", MAC: "02:00:00:00:00:01", Hostname: "web.example",
			Ifname: "net1", MTU: "1400", Strict: "false"}, nil),
			want: &Wish{Network: "default", IP: netip.MustParseAddr("172.16.0.9"), MAC: net.HardwareAddr{2, 0, 0, 0, 0, 1},
				Hostname: "web.example", Names: []string{"web.example"}, Ifname: "net1", MTU: 1400, Source: "label"}},
		{name: "annotation", in: events.Container{Annotations: m{Network: "true"}}, want: &Wish{Network: "default", Source: "annotation"}},
		{name: "label before annotation", in: events.Container{Labels: m{Network: "false"}, Annotations: m{Network: "true"}}},
		{name: "copied annotation whose label is gone", in: events.Container{Annotations: m{Network: "true"}},
			trust: Trust{Copies: map[string]bool{Network: true}}},
		{name: "no image", in: events.Container{Labels: m{Network: "true"}}, want: &Wish{Network: "default", Source: "label"}},

		{name: "image brings the network", in: image(m{Network: "true"}, m{Network: "true"}),
			reason: "label comes from the image, use an annotation: stellar.io/network=true"},
		{name: "image brings an address", in: image(m{Network: "true", IP: "172.16.0.9"}, m{IP: "172.16.0.9"}),
			reason: "label comes from the image, use an annotation: stellar.io/ip=172.16.0.9"},
		{name: "image's value overridden", in: image(m{Network: "true", IP: "172.16.0.8"}, m{IP: "172.16.0.9"}),
			want: &Wish{Network: "default", IP: netip.MustParseAddr("172.16.0.8"), Source: "label"}},
		{name: "image's label, user's annotation",
			in: events.Container{Labels: m{Network: "true"}, Annotations: m{Network: "true"}, HasImage: true, ImageKnown: true,
				ImageLabels: m{Network: "true"}},
			want: &Wish{Network: "default", Source: "annotation"}},
		{name: "image unreadable", in: events.Container{Labels: m{Network: "true"}, HasImage: true},
			reason: "label stellar.io/network cannot be trusted: the image's config cannot be read, use an annotation"},
		{name: "image unreadable, annotated",
			in:   events.Container{Labels: m{IP: "172.16.0.9"}, Annotations: m{Network: "true"}, HasImage: true},
			want: &Wish{Network: "default", Source: "annotation"}},
		{name: "image removed after it was trusted", in: events.Container{Labels: m{Network: "true"}, HasImage: true},
			trust: Trust{Prior: true}, want: &Wish{Network: "default", Source: "label"}},
		{name: "image removed, annotation says otherwise",
			in:    events.Container{Labels: m{Network: "true", IP: "172.16.0.66"}, Annotations: m{IP: "172.16.0.7"}, HasImage: true},
			trust: Trust{Prior: true}, want: &Wish{Network: "default", IP: netip.MustParseAddr("172.16.0.7"), Source: "label"}},
		{name: "asked of nerdctl", in: image(m{Network: "true", nerdctlstate.Networks: `["none"]`, nerdctlstate.IP: "172.16.0.9", nerdctlstate.Hostname: "web"}, nil),
			want: &Wish{Network: "default", IP: netip.MustParseAddr("172.16.0.9"), Hostname: "web", Names: []string{"web"}, FullHostname: "web", ReverseName: "web", Source: "label"}},
		{name: "a MAC address asked of nerdctl", in: image(m{Network: "true", nerdctlstate.Networks: `["none"]`, nerdctlstate.MAC: "02:00:00:00:00:09"}, nil),
			want: &Wish{Network: "default", MAC: net.HardwareAddr{2, 0, 0, 0, 0, 9}, Source: "label"}},
		{name: "asked of both", in: image(m{Network: "true", IP: "172.16.0.8", Hostname: "ours",
			nerdctlstate.Networks: `["none"]`, nerdctlstate.IP: "172.16.0.9", nerdctlstate.Hostname: "web"}, nil),
			want: &Wish{Network: "default", IP: netip.MustParseAddr("172.16.0.8"), Hostname: "ours", Names: []string{"ours", "web"}, FullHostname: "web", Source: "label"}},
		{name: "asked of nerdctl for its own network",
			in:   image(m{Network: "true", nerdctlstate.Networks: `["bridge"]`, nerdctlstate.IP: "10.4.0.9", nerdctlstate.Hostname: "web"}, nil),
			want: &Wish{Network: "default", Names: []string{"web"}, FullHostname: "web", ReverseName: "web", Source: "label"}},
		{name: "asked of nerdctl by the image",
			in:   image(m{Network: "true", nerdctlstate.Networks: `["none"]`, nerdctlstate.IP: "172.16.0.66"}, m{nerdctlstate.IP: "172.16.0.66"}),
			want: &Wish{Network: "default", Source: "label"}},
		{name: "asked of nerdctl, image unreadable", in: events.Container{Labels: m{nerdctlstate.Networks: `["none"]`, nerdctlstate.IP: "172.16.0.66"},
			Annotations: m{Network: "true", nerdctlstate.IP: "172.16.0.66"}, HasImage: true}, want: &Wish{Network: "default", Source: "annotation"}},
		{name: "malformed words for nerdctl", in: image(m{Network: "true", nerdctlstate.Networks: `["none"]`, nerdctlstate.IP: "fd00::1", nerdctlstate.Hostname: "-", nerdctlstate.MAC: "x"}, nil),
			want: &Wish{Network: "default", Source: "label"}},
		{name: "nerdctl's copied keys are not ours", in: events.Container{Annotations: m{"stellar.io/nerdctl/network": "true"}}},

		{name: "empty", in: image(m{Network: ""}, nil),
			reason: `stellar.io/network="" is not true, false, none or a network name`},
		{name: "malformed name", in: image(m{Network: "Prod!"}, nil),
			reason: `stellar.io/network="Prod!" is not true, false, none or a network name`},
		{name: "terminal escape", in: image(m{Network: "\x1b[2J"}, nil),
			reason: `stellar.io/network="?[2J" is not true, false, none or a network name`},
		{name: "unknown network", in: image(m{Network: "prod"}, nil), reason: `network "prod" does not exist (the only network is "default")`},
		{name: "unknown key", in: image(m{Network: "true", "stellar.io/ipp": "1"}, nil), reason: "unknown key stellar.io/ipp: did you mean stellar.io/ip?"},
		{name: "bad address", in: image(m{Network: "true", IP: "172.16.0"}, nil), reason: `stellar.io/ip="172.16.0" is not an IPv4 address`},
		{name: "IPv6 address", in: image(m{Network: "true", IP: "fd00::1"}, nil), reason: `stellar.io/ip="fd00::1" is not an IPv4 address`},
		{name: "multicast MAC", in: image(m{Network: "true", MAC: "01:00:5e:00:00:01"}, nil),
			reason: `stellar.io/mac="01:00:5e:00:00:01" is not a unicast MAC address`},
		{name: "zero MAC", in: image(m{Network: "true", MAC: "00:00:00:00:00:00"}, nil),
			reason: `stellar.io/mac="00:00:00:00:00:00" is not a MAC address other than zero`},
		{name: "long MAC", in: image(m{Network: "true", MAC: "00:00:00:00:00:00:00:01"}, nil),
			reason: `stellar.io/mac="00:00:00:00:00:00:00:01" is not a MAC address of six bytes`},
		{name: "host name", in: image(m{Network: "true", Hostname: "-x"}, nil), reason: `stellar.io/hostname="-x" is not a host name (RFC 1123)`},
		{name: "interface name", in: image(m{Network: "true", Ifname: "../../x"}, nil),
			reason: `stellar.io/ifname="../../x" is not an interface name of at most 15 characters`},
		{name: "loopback", in: image(m{Network: "true", Ifname: "lo"}, nil),
			reason: `stellar.io/ifname="lo" is not an interface name of at most 15 characters`},
		{name: "MTU", in: image(m{Network: "true", MTU: "+1500"}, nil), reason: `stellar.io/mtu="+1500" is not a number from 576 to 65535`},
		{name: "strict", in: image(m{Network: "true", Strict: "true"}, nil),
			want: &Wish{Network: "default", Strict: true, Source: "label"}},
		{name: "service", in: image(m{Network: "true", Service: "web", Ready: "tcp:8080"}, nil),
			want: &Wish{Network: "default", Service: "web", Ready: 8080, Source: "label"}},
		{name: "compose's service", in: image(m{Network: "true", composeService: "my_web"}, nil), want: &Wish{Network: "default", Service: "my_web", Source: "label"}},
		{name: "compose's project", in: image(m{Network: "true", composeProject: "shop"}, nil), want: &Wish{Network: "default", Project: "shop", Source: "label"}},
		{name: "the image's names", in: image(m{Network: "true", composeProject: "shop", nerdctlstate.Name: "db", nerdctlstate.Hostname: "db"}, m{composeProject: "shop", nerdctlstate.Name: "db", nerdctlstate.Hostname: "db"}),
			want: &Wish{Network: "default", Source: "label"}},
		{name: "aliases", in: image(m{Network: "true", Aliases: "sql, my_db,,sql,"}, nil), want: &Wish{Network: "default", Aliases: []string{"sql", "my_db"}, Source: "label"}},
		{name: "malformed alias", in: image(m{Network: "true", Aliases: "a b"}, nil),
			reason: `stellar.io/aliases: "a b" is not a host name (RFC 1123); separate names with commas`},
		{name: "too many aliases", in: image(m{Network: "true", Aliases: strings.Repeat("a,", 513)}, nil), reason: "stellar.io/aliases is longer than 1024 bytes"},
		{name: "the image's aliases", in: image(m{Network: "true", Aliases: "db"}, m{Aliases: "db"}),
			reason: "label comes from the image, use an annotation: stellar.io/aliases=db"},
		{name: "readiness", in: image(m{Network: "true", Ready: "udp:80"}, nil), reason: `stellar.io/ready="udp:80" is not tcp:PORT or http:PORT/PATH`},
		{name: "named ports", in: image(m{Network: "true", Ports: "sql:5432, dns:53/udp"}, nil),
			want: &Wish{Network: "default", NamedPorts: "dns:53/udp,sql:5432", Source: "label"}},
		{name: "published port among the named ports", in: image(m{Network: "true", Ports: "8080:80"}, nil),
			reason: `stellar.io/ports: "8080:80" needs a name with a letter before the colon, as in "web:8080"`},
		{name: "port of readiness", in: image(m{Network: "true", Ready: "tcp:0"}, nil), reason: `stellar.io/ready="tcp:0" is not tcp:PORT or http:PORT/PATH`},
		{name: "neither strict nor not", in: image(m{Network: "true", Strict: "yes"}, nil), reason: `stellar.io/strict="yes" is not true or false`},
		{name: "too long", in: image(m{Network: "true", Hostname: strings.Repeat("a", 257)}, nil),
			reason: "stellar.io/hostname is longer than 256 bytes"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			got, err := Parse(&tt.in, tt.trust, []string{ipam.DefaultNetwork})
			reason := ""
			if err != nil {
				reason = err.Error()
			}
			if reason != tt.reason {
				t.Errorf("reason %q, want %q", reason, tt.reason)
			}
			if d := cmp.Diff(tt.want, got, cmpopts.EquateComparable(netip.Addr{})); d != "" {
				t.Errorf("wish (-want +got):\n%s", d)
			}
		})
	}
}

func TestParseWishNetworks(t *testing.T) {
	t.Parallel()
	networks := []string{ipam.DefaultNetwork, "staging"}
	for name, reason := range map[string]string{"staging": "", "prod": `network "prod" does not exist (existing networks: default, staging)`} {
		w, err := Parse(&events.Container{Labels: map[string]string{Network: name}}, Trust{}, networks)
		if reason == "" && (err != nil || w.Network != name) || reason != "" && (err == nil || err.Error() != reason) {
			t.Errorf("%s: %+v, %v", name, w, err)
		}
	}
}

// TestParseWishManyLabels: the number of labels is the client's choice and
// must not cost more than reading them once.
func TestParseWishManyLabels(t *testing.T) {
	t.Parallel()
	labels := map[string]string{Network: "true"}
	for i := range 100_000 {
		labels["x"+strings.Repeat("y", i%50)+string(rune('a'+i%26))+labelPrefix] = "v"
	}
	c := events.Container{Labels: labels}
	if w, err := Parse(&c, Trust{}, []string{ipam.DefaultNetwork}); err != nil || w == nil {
		t.Fatalf("Parse = %v, %v", w, err)
	}
}

func FuzzParseWish(f *testing.F) {
	f.Add("true", "172.16.0.9", "02:00:00:00:00:01", "web", "eth1", "1500", "true")
	f.Add("\x00", "::", "zz", strings.Repeat("a.", 200), "é", "99999999999999999999", "")
	f.Fuzz(func(t *testing.T, network, ip, mac, host, ifname, mtu, strict string) {
		c := events.Container{Labels: map[string]string{
			Network: network, IP: ip, MAC: mac, Hostname: host, Ifname: ifname, MTU: mtu, Strict: strict}}
		w, err := Parse(&c, Trust{}, []string{ipam.DefaultNetwork})
		if err != nil {
			if len(err.Error()) > 1024 || strings.ContainsAny(err.Error(), "\x00\x1b\n") {
				t.Errorf("unfit reason %q", err)
			}
			return
		}
		if w == nil {
			return
		}
		if !w.IP.Is4() || len(w.MAC) != 6 || w.MAC[0]&1 != 0 || len(w.Ifname) > 15 || w.MTU < MinMTU || w.MTU > MaxMTU || len(w.Hostname) > 253 {
			t.Errorf("accepted %+v", w)
		}
	})
}
