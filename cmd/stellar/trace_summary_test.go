package main

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/api"
)

func TestTraceSummary(t *testing.T) {
	t.Parallel()
	healthy := fakeTrace("ok")
	for _, h := range []api.TraceHop{
		{Node: "alpha", What: "host end", Subject: "veth1"}, {Node: "alpha", What: "bridge", Subject: "stellar0"}, {Node: "alpha", What: "uplink", Subject: "stellar-wg"},
		{Node: "alpha", What: "tunnel", Detail: "WireGuard; the peer answers"}, {Node: "beta", What: "uplink", Subject: "stellar-wg"}, {Node: "beta", What: "host end", Subject: "veth2"},
		{Node: "beta", What: "host end", Subject: "veth2", Direction: api.TraceBack},
	} {
		h.State = api.TraceOK
		if h.Direction == "" {
			h.Direction = api.TraceThere
		}
		healthy.Hops = append(healthy.Hops, h)
	}
	warned := fakeTrace("ok")
	warning := api.TraceHop{Hop: 3, Node: "beta", What: "host end", Subject: "veth2", State: api.TraceWarn, Code: "tc-drop", Detail: "may drop\x1b[2J", Mend: "tc filter show"}
	warned.Hops = append(warned.Hops[:2], warning, warning)
	const head = "default/web (172.16.0.2) on alpha → postgres (172.16.4.2) on beta\n"
	for name, tt := range map[string]struct {
		trace  api.Trace
		want   string
		failed bool
	}{
		"healthy": {healthy, `  on alpha: veth1 → stellar0 → stellar-wg
  on beta: stellar-wg → veth2
  probe: 20 of 20 answered, 0.25 ms, path mtu 1500
  tunnel: WireGuard; the peer answers
OK: none of the 11 hops there and back is broken (-o wide lists them)
`, false},
		"warning": {warned, `WARN at hop 3 of 4 (request), on node beta: host end veth2
  tc-drop: ` + printable(warning.Detail) + `
  fix: tc filter show
OK: none of the 4 hops there and back is broken (-o wide lists them)
`, false},
		"broken": {fakeTrace("broken"), `BROKEN at hop 2 of 3 (request), on node alpha: forwarding stellar0
  forwarding: the kernel does not forward what comes in by stellar0
  fix: sysctl -w net.ipv4.conf.stellar0.forwarding=1
BROKEN at hop 3 of 3 (request), on node beta: forward filter eth0 → stellar0
  forward-drop: iptables-nft chain FORWARD: policy drop
  fix: iptables-nft -I FORWARD -s 172.16.0.2 -d 172.16.4.2 -j ACCEPT
`, true},
		"unchecked": {fakeTrace("unknown"), "UNKNOWN at hop 2 of 2 (request), on node beta: agent beta\n  reason: does not tell its part\n", true},
	} {
		var out strings.Builder
		err := summarizeTrace(&out, api.TraceSpec{From: "172.16.0.2", To: "postgres"}, tt.trace)
		if diff := cmp.Diff(head+tt.want, out.String()); diff != "" {
			t.Errorf("%s:\n%s", name, diff)
		}
		if failed := err != nil; failed != tt.failed || failed && api.CodeOf(err) != api.CodeUnhealthy {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// TestSummaryNamesService: an end needs no address, and a service's warning shows beside the cause.
func TestSummaryNamesService(t *testing.T) {
	t.Parallel()
	end := api.TraceEnd{Kind: api.TraceContainer, Node: "home"}
	result := api.Trace{From: end, To: end, Cause: &api.TraceCause{Hop: 1}, Hops: []api.TraceHop{
		{Hop: 1, What: "tcp port", State: api.TraceBroken, Detail: "refused"},
		{Hop: 2, What: "service", State: api.TraceWarn, Detail: "unhealthy", Mend: "docker logs shop-app-1"},
	}}
	var out strings.Builder
	if err := summarizeTrace(&out, api.TraceSpec{From: "proxy", To: "app:80"}, result); api.CodeOf(err) != api.CodeUnhealthy {
		t.Errorf("the result is %v", err)
	}
	for _, want := range []string{"proxy on home → app:80 on home\n", "fix: docker logs shop-app-1\n"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the summary lacks %q:\n%s", want, &out)
		}
	}
}
