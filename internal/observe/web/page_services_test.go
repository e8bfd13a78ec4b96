//go:build release

package web_test

import (
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/testx/chrome"
)

// TestPageServices checks that the Services view groups services by project, updates when their state changes, and
// requests data only while it is open.
func TestPageServices(t *testing.T) {
	t.Parallel()
	f := cluster(3, 10)
	base, _ := serve(t, f, "127.0.0.1:0")
	p := open(t, chrome.Start(t, nil, base), base)
	show(p, "services")
	wantEqual(t, "projects", textsOf(p, "tr.group h3"), []string{"code", "shop"})
	wantEqual(t, "commands", textsOf(p, ".problems code"), []string{"docker logs shop-app-1", "stellar compose down db", "stellar compose up -d db"})
	wantEqual(t, "silent nodes", textsOf(p, ".notice strong"), []string{"attic"})
	f.set(func() { f.services = api.ServiceList{Items: f.services.Items[:1]} })
	p.Until(timeout, "solved problems disappear", `!document.querySelector(".problems, .notice")`)
	f.set(func() { f.services.External = sampleExternalServices() })
	p.Until(timeout, "the external services appear", `document.querySelectorAll("tr.group").length === 2`)
	wantEqual(t, "groups", textsOf(p, "tr.group h3"), []string{"External services", "code"})
	wantEqual(t, "the first target", textsOf(p, "tbody .sub")[0], "192.168.1.50 5001/tcp in proxy")

	show(p, "raft")
	p.Eval(`performance.clearResourceTimings()`, nil)
	requests := f.serviceRequests()
	p.Until(timeout, "the page has refreshed twice", `performance.getEntriesByName(location.origin + "/api/summary").length >= 2`)
	wantEqual(t, "requests after the view is closed", f.serviceRequests(), requests)
	if got := p.Problems(); len(got) > 0 {
		t.Errorf("the console says: %s", got)
	}
}
