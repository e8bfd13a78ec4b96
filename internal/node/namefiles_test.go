package node

import (
	"strings"
	"testing"

	"stellar.io/stellar/agent"
)

func TestHostsNames(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ full, names, want string }{
		{"", "web 0123456789ab", "web.lan web 0123456789ab"},
		{"web", "web", "web.lan web"},
		{"rabbit1", "queue rabbit1", "rabbit1.lan queue.lan queue rabbit1"},
		{"ldap.example.com", "directory ldap ldap.example.com", "ldap.example.com directory.lan directory ldap"},
		{"", "", ""},
	} {
		got := hostsNames(agent.Named{FullHostname: tt.full, Names: strings.Fields(tt.names)}, "lan")
		if strings.Join(got, " ") != tt.want {
			t.Errorf("host name %q, names %q: got %q, want %q", tt.full, tt.names, got, tt.want)
		}
	}
}
