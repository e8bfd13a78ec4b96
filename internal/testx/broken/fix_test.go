package broken

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestParseFix(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		text     string
		node     string
		commands []string // nil for prose
	}{
		{"stellar route sync", "", []string{"stellar route sync"}},
		{"on node b: restart the service stellar", "b", []string{"systemctl restart stellar"}},
		{"on node b: as root, ip link set eth0 up, then restart the service stellar", "b", []string{"ip link set eth0 up", "systemctl restart stellar"}},
		{"sudo firewall-cmd --new-policy=p; sudo firewall-cmd --rule='a; b' && sudo firewall-cmd --reload",
			"", []string{"firewall-cmd --new-policy=p; firewall-cmd --rule='a; b'", "firewall-cmd --reload"}},
		{"rc-service docker restart", "", []string{"systemctl restart docker"}},
		{"on every node: stellar agent config set mtu 1400, then restart the service stellar, and restart the containers",
			EveryNode, []string{"stellar agent config set mtu 1400", "systemctl restart stellar"}},
		{"on node b: if the network supports it: ip link set eth0 mtu 1500", "b", []string{"ip link set eth0 mtu 1500"}},
		{"ip rule add to 10.0.0.0/8 lookup main pref 10; repeat that at each boot", "", []string{"ip rule add to 10.0.0.0/8 lookup main pref 10"}},
		{"sysctl -w a.b=2 (to keep it, add it to /etc/sysctl.d)", "", []string{"sysctl -w a.b=2"}},
		{"nft 'add rule a; add rule b' && ufw allow 9640; that opens the node's port", "", []string{"nft 'add rule a; add rule b'", "ufw allow 9640"}},
		{"make sure that the machine runs; then, on node b: stellar check; if b has a new address, here: stellar cluster join ADDRESS", "b", []string{"stellar check"}},
		{"check its cable and the switch's port: ip -br link show eth0", "", nil},
		{"install the drop-in; then: systemctl restart NetworkManager", "", nil},
		{"on node b: synchronize the clock by NTP", "", nil},
		{"stellar check tells why", "", nil},
		{"", "", nil},
	} {
		got, isCommand := ParseFix(tc.text)
		if diff := cmp.Diff(Fix{Node: tc.node, Commands: tc.commands}, got); diff != "" || isCommand != (tc.commands != nil) {
			t.Errorf("ParseFix(%q): %t, (-want +got):\n%s", tc.text, isCommand, diff)
		}
	}
}

func TestParseFixWithStepsOnTwoNodes(t *testing.T) {
	t.Parallel()
	got, _ := ParseFix("on node a, in the project's folder: stellar compose up -d db; then on node b, in the project's folder: stellar compose down db; if not, do nothing")
	want := Fix{Node: "a", Commands: []string{"stellar compose up -d db"}, Next: &Fix{Node: "b", Commands: []string{"stellar compose down db"}}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestProbeText(t *testing.T) {
	t.Parallel()
	var got Probe
	if err := got.UnmarshalText([]byte("a/app db:5432 diary")); err != nil || got != (Probe{From: "a/app", To: "db", Port: 5432, Answer: "diary"}) {
		t.Errorf("got %+v, %v", got, err)
	}
	for _, text := range []string{"", "a1", "a1 b1", "a1 b1:http", "a1 b1:80 b1 b2"} {
		if err := got.UnmarshalText([]byte(text)); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}

func TestEditGoesWhereTheCaveatSays(t *testing.T) {
	t.Parallel()
	const table = "table inet own {\n\tchain input {\n\t\tdrop\n\t}\n\tchain forward {\n\t\tdrop\n\t}\n}"
	const chain = "add `one` and `two` to the chain forward of the table inet own in a file"
	for _, tt := range []struct{ keep, file, want string }{
		{chain + ", before the rule `drop`", table, "chain forward {\none\ntwo\n\t\tdrop"},
		{chain + ", after the chain's other rules", table, "drop\none\ntwo\n\t}\n}"},
		{"add `one` to the section *filter of a file, after the chain's other rules", "*nat\nCOMMIT\n*filter\nCOMMIT", "*filter\none\nCOMMIT"},
	} {
		got, err := ParseKeep(tt.keep)[0].ApplyToRules(tt.file)
		if err != nil || !strings.Contains(got, tt.want) {
			t.Errorf("%s: %v\n%s", tt.keep, err, got)
		}
	}
}
