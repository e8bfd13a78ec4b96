package check

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/publish"
)

func publishes(t *testing.T, f *Facts, text string) {
	t.Helper()
	ports, err := publish.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range publish.Ranges(ports) {
		f.Published = append(f.Published, Published{Who: "default/a1", Name: "shop-db-1", Address: netip.MustParseAddr("172.16.0.2"), HostIfname: "vethx", Range: r})
	}
}

// corp is a chain that drops what is forwarded, except between containers, and what more accepts.
func corp(more string) func(*Facts) {
	rule := func(handle, match string) string {
		return `,{"rule":{"family":"inet","table":"corp","chain":"forward","handle":` + handle + `,"expr":[{"match":` + match + `},{"accept":null}]}}`
	}
	data := `{"nftables":[{"chain":{"family":"inet","table":"corp","name":"forward","type":"filter","hook":"forward","prio":0,"policy":"drop"}}` +
		rule("2", `{"op":"==","left":{"payload":{"protocol":"ip","field":"saddr"}},"right":{"prefix":{"addr":"172.16.0.0","len":12}}}`)
	if more != "" {
		data += rule("3", more)
	}
	return func(f *Facts) { f.Filters.Append(ruleset("", data+"]}")) }
}

func TestJudgePublished(t *testing.T) {
	t.Parallel()
	const natRule = "*nat\n:PREROUTING ACCEPT [0:0]\n-A PREROUTING -p tcp -m tcp --dport 8000 -j DNAT --to-destination "
	const forwardDrops = "*filter\n:FORWARD DROP [0:0]\n-A FORWARD -s 172.16.0.0/12 -j ACCEPT\n"
	for name, tt := range map[string]struct {
		ports  string
		change func(*Facts)
		want   []string
		mend   string // is in the first one's
	}{
		"a web server":              {"8080:80,8443:443", nil, nil, ""},
		"a database":                {"5432:5432", nil, []string{cause.PortOpen}, "127.0.0.1:5432:5432"},
		"at another port":           {"15432:5432", nil, []string{cause.PortOpen}, "127.0.0.1:15432:5432"},
		"in a range":                {"9199-9201:9199-9201", nil, []string{cause.PortOpen}, "127.0.0.1:9200:9200"},
		"by datagrams":              {"11211:11211/udp", nil, []string{cause.PortOpen}, ""},
		"for private clients":       {"private:5432:5432,127.0.0.1:6379:6379", nil, nil, ""},
		"a chain that drops":        {"8080:80", corp(""), []string{cause.PortDropped}, "rule inet corp forward meta l4proto tcp ct original proto-dst 8080 ct status dnat accept"},
		"two ports, two commands":   {"8080:80,8443:443", corp(""), []string{cause.PortDropped, cause.PortDropped}, "proto-dst 8080 "},
		"for the host alone":        {"127.0.0.1:8080:80", corp(""), nil, ""},
		"translated is accepted":    {"8080:80", corp(`{"op":"in","left":{"ct":{"key":"status"}},"right":"dnat"}`), nil, ""},
		"iptables drops":            {"8080:80", iptablesRules(forwardDrops + "COMMIT\n"), []string{cause.PortDropped}, "iptables-nft -A FORWARD -p tcp -m conntrack --ctstate DNAT --ctorigdstport 8080 -j ACCEPT"},
		"iptables and translated":   {"8080:80", iptablesRules(forwardDrops + "-A FORWARD -m conntrack --ctstate DNAT -j ACCEPT\nCOMMIT\n"), nil, ""},
		"iptables and the agent":    {"8080:80", iptablesRules(forwardDrops + "-A FORWARD -d 172.16.0.0/12 -j ACCEPT\nCOMMIT\n"), nil, ""},
		"one port is accepted":      {"8080:80", iptablesRules(forwardDrops + "-A FORWARD -p tcp -m tcp --dport 80 -j ACCEPT\nCOMMIT\n"), nil, ""},
		"the host's port is, which": {"8080:80", iptablesRules(forwardDrops + "-A FORWARD -p tcp -m tcp --dport 8080 -j ACCEPT\nCOMMIT\n"), []string{cause.PortDropped}, ""},
		"a later rule":              {"7999-8001:7999-8001", iptablesRules(natRule + "10.4.0.2:80\nCOMMIT\n"), []string{cause.PortShadowed}, "publish another port"},
		"a rule for the container":  {"8000:80", iptablesRules(natRule + "172.16.0.2:80\nCOMMIT\n"), nil, ""},
		"a program": {"8080:80", func(f *Facts) { f.Shadowed = []Shadowed{{f.Published[0], 8080, "nginx (pid 12)"}} },
			[]string{cause.PortShadowed}, "18080:80"},
	} {
		f := healthy()
		publishes(t, &f, tt.ports)
		if tt.change != nil {
			tt.change(&f)
		}
		var codes []string
		found := evaluate(f)
		for _, x := range found {
			codes = append(codes, x.Code)
		}
		if !slices.Equal(codes, tt.want) || len(found) > 0 && !strings.Contains(found[0].Mend, tt.mend) {
			t.Errorf("%s: %+v, want %v and %q", name, found, tt.want, tt.mend)
		}
		if len(found) > 0 && !strings.Contains(found[0].Message, "container shop-db-1") {
			t.Errorf("%s: %q does not name the container", name, found[0].Message)
		}
	}
}
