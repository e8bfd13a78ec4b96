package server

import (
	"testing"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/network/dns/zone"
)

// TestDockerAnswersNoUnreadyReplica has two replicas in the client's own Docker network, so Docker knows both.
func TestDockerAnswersNoUnreadyReplica(t *testing.T) {
	t.Parallel()
	b := newTwoHosts(Config{}, nil, testContainer{name: "client", project: "shop", service: "app"},
		testContainer{name: "db-1", project: "shop", service: "db"}, testContainer{name: "db-2", project: "shop", service: "db"})
	for _, tt := range []struct {
		firstReady, secondReady bool
		want                    string
	}{{true, true, byDocker}, {true, false, "here/db-1"}, {false, false, ""}} {
		first, second := b.zone.Host(addr("10.64.0.3")), b.zone.Host(addr("10.64.0.4"))
		first.Port, first.HTTPProbe, first.Unready = 8008, true, !tt.firstReady
		second.Port, second.HTTPProbe, second.Unready = 8008, true, !tt.secondReady
		b.Apply(zone.Update{Hosts: []zone.Host{first, second}})
		for _, kind := range []uint16{dns.TypeA, dns.TypeAAAA} {
			for name, want := range map[string]string{"db.": tt.want, "db.apps.": tt.want, "db-2.": byDocker} {
				if got := b.resolve(name, kind); got != want {
					t.Errorf("ready %t and %t: %s of %s is %q, want %q", tt.firstReady, tt.secondReady, dns.TypeToString[kind], name, got, want)
				}
			}
		}
	}
}
