package main

import (
	"context"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"stellar.io/stellar/internal/network/dns/control"
	"stellar.io/stellar/internal/network/dns/server"
	"stellar.io/stellar/internal/network/dns/zone"
)

// TestDNSQueryNetworks: `dns query` asks as a container of default, whichever network sorts first,
// or of --network, and says where a name is that it cannot see.
func TestDNSQueryNetworks(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	socket, conf := filepath.Join(dir, "s.sock"), filepath.Join(dir, "resolv.conf")
	if err := os.WriteFile(conf, []byte("nameserver 172.16.0.1\n"), 0o600); err != nil { // the server itself: nothing is forwarded
		t.Fatal(err)
	}
	prefix, addr := netip.MustParsePrefix, netip.MustParseAddr
	subnets := []netip.Prefix{prefix("172.31.0.0/24"), prefix("172.16.0.0/22")}
	s := server.New(server.Config{ResolvConf: conf})
	s.Apply(zone.Update{
		Settings: &zone.Settings{Listen: addr("172.16.0.1"), Clients: subnets, Forwarded: []netip.Prefix{}}, Current: new(true),
		Networks: []zone.Network{{Name: "back", Prefix: prefix("172.31.0.0/20")}, {Name: "default", Prefix: prefix("172.16.0.0/12")}, {Name: "far", Prefix: prefix("10.9.0.0/16")}},
		Hosts: []zone.Host{
			{Addr: addr("172.16.0.2"), Network: "default", Name: "db", Owner: "default/db"}, {Addr: addr("172.31.0.2"), Network: "back", Name: "db", Owner: "default/db"},
			{Addr: addr("10.9.4.2"), Network: "far", Name: "cache", Owner: "default/cache"},
		},
		Records: []zone.Record{{Name: "a.example.com." + zone.Domain, Target: "cache.far." + zone.Domain, Override: true}},
	})
	l, err := net.Listen("unix", control.SocketOf(socket))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := s.Control(ctx, l, nil); err != nil && ctx.Err() == nil {
			t.Error(err)
		}
	}()
	defer func() { cancel(); <-done }()

	for args, want := range map[string]string{
		"db":                        "172.16.0.2",
		"db.default":                "172.16.0.2",
		"db --network back":         "172.31.0.2",
		"172.31.0.2 --network back": "db.back.stellar.internal",
		"cache --network far":       "10.9.4.2", // the node has no subnet of it
		"cache":                     "--network far",
		"db.back":                   "--network back",
		"db.back.stellar.internal":  "--network back",
		"10.9.4.2":                  "--network far",
		"db.default --network back": "--network default",
		"nobody":                    "stellar dns ls",
		"db --network nowhere":      `no network "nowhere"`,

		"A.example.com. --network far":     "10.9.4.2",
		"a.example.com":                    `no name "a.example.com"`, // This is the public answer.
		"a.example.com AAAA --network far": `a record overrides "a.example.com", and gives this client no AAAA record`,
	} {
		var out strings.Builder
		a := &app{stdout: &out, stderr: &out, getenv: func(string) string { return "" }}
		a.main(t.Context(), strings.Fields("--address unix://"+socket+" dns query "+args))
		if !strings.Contains(out.String(), want) {
			t.Errorf("dns query %s: want %q in\n%s", args, want, &out)
		}
	}
}
