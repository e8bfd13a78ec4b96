package main

import (
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/network/dns/zone"
)

func TestRecordNotice(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, target string
		override     bool
		lastLine     string
	}{
		{"a.example.com", "192.0.2.7", true, "in place of the public address of a.example.com."},
		{"a.example.com", "printer", true, "in place of the public address of a.example.com."},
		{"a.example.com", "a.example.com", true, "keeps its public address, even below a wildcard."},
		{"a.example.com", "traefik.proxy.stellar.internal", true, "reach its target: proxy, default."},
		{"a.example.com", "app.back.stellar.internal", true, "stellar network allow default back --port tcp/443"},
		{"a.example.com", "traefik", true, "with the target traefik.NETWORK"},
		{"a.example.com", "traefik.prxy", true, "has no network prxy"},
		{"a.example.back", "192.0.2.7", false, "is a name in the network back"},
		{"db.back", "192.0.2.7", false, ""},
	} {
		records, err := zone.ParseRecord(tt.name, []string{tt.target})
		if err != nil {
			t.Fatal(err)
		}
		records[0].Override = tt.override
		var out strings.Builder
		recordNotice{
			record: records[0], settings: []api.Setting{{Key: api.SettingName + "printer"}},
			networks: []api.Network{{Name: "default"}, {Name: "proxy"}, {Name: "back"}},
			grants:   []api.NetworkGrant{{From: "default", To: "proxy", Port: "tcp/80"}, {From: "default", To: "proxy", Port: "tcp/443"}},
		}.print(&out)
		lines := strings.Split(strings.TrimSpace(out.String()), "\n")
		if last := lines[len(lines)-1]; !strings.Contains(last, tt.lastLine) || (last == "") != (tt.lastLine == "") {
			t.Errorf("%s %s: want %q in the last line of\n%s", tt.name, tt.target, tt.lastLine, &out)
		}
	}
}
