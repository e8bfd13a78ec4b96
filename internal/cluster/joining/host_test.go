package joining

import (
	"log/slog"
	"net/netip"
	"strings"
	"testing"
)

// dockerHost is an idle machine whose Docker has these address pools.
type dockerHost struct {
	idle
	pools []netip.Prefix
}

func (h dockerHost) DockerPools() []netip.Prefix { return h.pools }

func TestRangesRespectDockersPools(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ name, pools, free string }{
		{"no Docker", "", "10.64.0.0/12"},
		{"Docker's own pools", "172.16.0.0/12 192.168.0.0/16", "10.64.0.0/12"},
		{"a part of Docker's own pools", "172.30.0.0/16", "10.64.0.0/12"},
		{"a pool inside the first free range", "10.70.0.0/16", "10.48.0.0/12"},
		{"pools that leave no private range", "10.0.0.0/8 172.16.0.0/12", "10.64.0.0/12"},
	} {
		var host dockerHost
		for pool := range strings.FieldsSeq(tt.pools) {
			host.pools = append(host.pools, netip.MustParsePrefix(pool))
		}
		j := Joiner{host: host, log: slog.New(slog.DiscardHandler)}
		if got := j.freeRange(nil).String(); got != tt.free {
			t.Errorf("%s: got the free range %s, want %s", tt.name, got, tt.free)
		}
	}
}
