package labels

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/enginestate/nerdctlstate"
)

// parseOfNerdctl parses a container that nerdctl has created with --network none, the name "queue" and further labels.
func parseOfNerdctl(t *testing.T, more map[string]string) *Wish {
	t.Helper()
	c := events.Container{
		Key: events.Key{Namespace: "default", ID: strings.Repeat("0123456789abcdef", 4)}, NetNS: events.NetNSNew,
		Labels: map[string]string{Network: "true", nerdctlstate.Networks: nerdctlstate.NoNetwork, nerdctlstate.Name: "queue"},
	}
	maps.Copy(c.Labels, more)
	w, err := Parse(&c, Trust{}, []string{"default"})
	if err != nil {
		t.Fatal(err)
	}
	return w
}

func TestChosenHostname(t *testing.T) {
	t.Parallel()
	type m = map[string]string
	const hostname, domain = nerdctlstate.Hostname, nerdctlstate.Domainname
	for name, tt := range map[string]struct {
		labels        m
		full, reverse string
	}{
		"nerdctl's default":     {labels: m{hostname: "0123456789ab"}},
		"compose's default":     {labels: m{hostname: "db", composeService: "db", Service: "store"}},
		"the service's name":    {labels: m{hostname: "store", Service: "store"}},
		"not a name":            {labels: m{hostname: "a b"}},
		"--hostname":            {m{hostname: "rabbit1"}, "rabbit1", "rabbit1"},
		"--hostname and label":  {m{hostname: "rabbit1", Hostname: "broker"}, "rabbit1", ""},
		"--hostname with a dot": {m{hostname: "mail.example.com"}, "mail.example.com", ""},
		"--domainname":          {m{hostname: "ldap", domain: "example.com", composeService: "ldap"}, "ldap.example.com", ""},
	} {
		if w := parseOfNerdctl(t, tt.labels); w.FullHostname != tt.full || w.ReverseName != tt.reverse {
			t.Errorf("%s: the full host name is %q and the reverse name %q, want %q and %q", name, w.FullHostname, w.ReverseName, tt.full, tt.reverse)
		}
	}
}

func TestResolversOfNerdctl(t *testing.T) {
	t.Parallel()
	type m = map[string]string
	const global = `{"DNSServers":["192.0.2.53","fe80::1%eth0","2001:db8::53"]}`
	for name, tt := range map[string]struct {
		labels m
		want   string
	}{
		"a compose service":      {m{nerdctlstate.DNS: global, composeProject: "shop"}, "[192.0.2.53 2001:db8::53]"},
		"a service with its own": {m{nerdctlstate.DNS: global, composeProject: "shop", DNS: "192.0.2.9"}, "[192.0.2.9]"},
		"a malformed label":      {m{nerdctlstate.DNS: "{", composeProject: "shop"}, "[]"},
		"nerdctl run --dns":      {m{nerdctlstate.DNS: global}, "[]"},
	} {
		if got := fmt.Sprint(parseOfNerdctl(t, tt.labels).Resolvers); got != tt.want {
			t.Errorf("%s: the resolvers are %s, want %s", name, got, tt.want)
		}
	}
}
