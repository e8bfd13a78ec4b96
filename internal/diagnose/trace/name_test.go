package trace

import (
	"net/netip"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
)

func TestWithResolvedName(t *testing.T) {
	t.Parallel()
	working := withHop(api.Trace{To: api.TraceEnd{Kind: api.TraceOutside}}, fine("open").hop("home", WhatConnection, "80"))
	toNamesake := working
	toNamesake.To.Kind = api.TraceContainer
	silent := withHop(api.Trace{To: working.To}, broken(cause.PacketsLost, "", "dropped").hop("home", WhatConnection, "80"))
	isolated := withHop(api.Trace{}, broken(cause.NetworkApart, "stellar network allow a b", "no grant").hop("server", whatNetworks, "b"))
	for name, tt := range map[string]struct {
		followed  api.Trace
		name      Name
		state     api.TraceState
		says, fix string
	}{
		"a public name":           {working, Name{}, api.TraceOK, "outside the cluster", ""},
		"a namesake":              {toNamesake, Name{Meant: &working, FullName: "db.b"}, api.TraceBroken, "both containers have that name", "use the name db.b"},
		"extra_hosts":             {working, Name{Meant: &working, Answer: api.TraceAnswer{FromHostsFile: true}}, api.TraceBroken, "/etc/hosts", "extra_hosts"},
		"another server":          {working, Name{Meant: &working, Answer: api.TraceAnswer{OwnServer: netip.MustParseAddr("9.9.9.9")}}, api.TraceBroken, "9.9.9.9", "stellar.io/dns"},
		"a working public answer": {working, Name{Meant: &isolated, IsOverridden: true}, api.TraceWarn, "`stellar dns set` applies only", "on node server: stellar network allow"},
		"a silent public answer":  {silent, Name{Meant: &isolated, IsOverridden: true}, api.TraceBroken, "no grant", "on node server: stellar network allow"},
		"an untraceable answer":   {api.Trace{}, Name{Obstacle: "it is the source"}, api.TraceUnknown, "it is the source", ""},
	} {
		tt.name.Typed = "db"
		tt.name.Answer.Addresses = []netip.Addr{netip.MustParseAddr("203.0.113.5")}
		got := WithResolvedName(tt.followed, tt.name)
		first := got.Hops[0]
		if first.State != tt.state || !strings.Contains(first.Detail, tt.says) || !strings.Contains(first.Mend, tt.fix) {
			t.Errorf("%s: the first hop is %+v", name, first)
		}
		isCause := got.Cause != nil && got.Cause.Code == cause.NameAnswer
		if last := got.Hops[len(got.Hops)-1]; last.Hop != len(tt.followed.Hops)+1 || isCause != (tt.state == api.TraceBroken) {
			t.Errorf("%s: the cause is %+v, and the last hop %+v", name, got.Cause, last)
		}
	}
}
