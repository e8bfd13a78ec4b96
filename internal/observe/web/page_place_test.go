//go:build release

package web_test

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/testx/chrome"
)

func click(p *chrome.Page, selector string) {
	p.Eval(fmt.Sprintf(`document.querySelector(%q).click()`, selector), nil)
}

// enter gives a search field or a menu a value, as a user's input does.
func enter(p *chrome.Page, selector, value string) {
	p.Eval(fmt.Sprintf(`{
  const e = document.querySelector(%q);
  e.value = %q;
  e.dispatchEvent(new Event(e.matches("select") ? "change" : "input"));
}`, selector, value), nil)
}

// has is an expression that is true if an element that matches selector contains the text.
func has(selector, text string) string {
	return fmt.Sprintf(`[...document.querySelectorAll(%q)].some((e) => e.innerText.includes(%q))`, selector, text)
}

func addressOf(p *chrome.Page) (address string) {
	p.Eval(`location.href`, &address)
	return address
}

func enterToken(p *chrome.Page, text string) {
	p.Until(timeout, "the page asks for its token", `document.activeElement.id === "token" && !document.activeElement.value`)
	enter(p, "#token", text)
	press(p, kb.Enter)
}

// reload returns once the new document is live.
func reload(p *chrome.Page) {
	p.Eval(`window.before = true; location.reload()`, nil)
	p.Until(timeout, "the page is live again", "!window.before && "+live)
}

// goBack opens another view, and returns with the browser's Back button.
func goBack(p *chrome.Page) {
	show(p, "raft")
	p.Eval(`history.back()`, nil)
	p.Until(timeout, "the view is back", `document.querySelector("main").dataset.view !== "raft"`)
}

// TestPageKeepsPlace checks that each choice in a view survives Back and a reload, and is part of a copied link.
func TestPageKeepsPlace(t *testing.T) {
	t.Parallel()
	const odd = `a&b=c?#<i> 100% ü+`
	f := cluster(40, 300)
	f.endpoints[0].Container = odd
	f.addNetworks(12, 1)
	base, _ := serve(t, f, "127.0.0.1:0")
	b := chrome.Start(t, nil, base)
	valueIs := func(selector, value string) string {
		return fmt.Sprintf(`document.querySelector(%q).value === %q`, selector, value)
	}
	for _, tt := range []struct {
		name, view string
		act        func(*chrome.Page)
		want       []string
	}{
		{"search, filter, sort and page", "endpoints", func(p *chrome.Page) {
			enter(p, ".tools input", "172.16")
			p.Until(timeout, "the search is answered", has(".count", " of 300"))
			enter(p, ".tools select", "attached")
			click(p, "thead th:nth-child(3) .sort")
			click(p, "thead th:nth-child(3) .sort")
			click(p, ".pager button:nth-of-type(3)")
		}, []string{
			valueIs(".tools input", "172.16"), valueIs(".tools select", "attached"), has(".place-in", "51–100 of 297"), has("[aria-sort=descending]", "Address"),
		}},
		{"odd text and an open row", "endpoints?node=node-0001", func(p *chrome.Page) {
			enter(p, ".tools input", odd)
			p.Until(timeout, "the search is answered", `document.querySelector(".count").innerText.startsWith("1 of 300")`)
			click(p, "tbody .open")
		}, []string{valueIs(".tools input", odd), has(".only", "node: node-0001"), has("tr.details", odd)}},
		{"two tables", "networks", func(p *chrome.Page) {
			enter(p, "[aria-labelledby=networks-title] input", "internal")
			enter(p, "[aria-labelledby=grants-title] input", "net-7")
		}, []string{has(".count", "6 of 13 networks"), has(".count", "2 of 12 grants")}},
		{"machine and search", "machines", func(p *chrome.Page) {
			enter(p, ".tools input", "node-001")
			p.Until(timeout, "the search is answered", has(".count", "10 of 39"))
			click(p, ".machine[data-key=node-0003]")
		}, []string{has("#paths-title", "node-0003"), has(".count", "10 of 39")}},
		{"subnet", "map", func(p *chrome.Page) { click(p, ".tiles .tile:nth-child(3)") }, []string{has(".node-card h3", "node-0003")}},
		{"drift", "routes", func(p *chrome.Page) { click(p, "#only-drift") }, []string{`document.getElementById("only-drift").checked`, has(".count", "2 routes")}},
		{"events", "events", func(p *chrome.Page) {
			enter(p, "#events-type", "detach")
			enter(p, "#events-q", "00263")
		}, []string{valueIs("#events-type", "detach"), valueIs("#events-q", "00263"), has(".count", "1 of 40 events")}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			want := strings.Join(tt.want, " && ")
			p := open(t, b, base)
			show(p, tt.view)
			tt.act(p)
			p.Until(timeout, "the view follows the input", want)
			copied := addressOf(p)
			goBack(p)
			p.Until(timeout, "the same view after Back", want)
			reload(p)
			p.Until(timeout, "the same view after a reload", want)
			wantEqual(t, "console errors", p.Problems(), nil)

			other := b.Page(t)
			chrome.Run(other, chromedp.Navigate(copied))
			enterToken(other, token)
			other.Until(timeout, "the same view from the copied link", want)
		})
	}
}

// TestPageEditedLink checks that a link with unknown values still shows its table.
func TestPageEditedLink(t *testing.T) {
	t.Parallel()
	base, _ := serve(t, cluster(3, 60), "127.0.0.1:0")
	p := open(t, chrome.Start(t, nil, base), base)
	for query, want := range map[string]string{"sort=ifname&page=x": "1–50", "sort=%ZZ&order=up&page=-1&open=none": "1–50", "page=99999999999999": "51–60"} {
		show(p, "raft")
		show(p, "endpoints?"+query)
		p.Until(timeout, query, has(".place-in", want+" of 60"))
	}
	wantEqual(t, "console errors", p.Problems(), nil)
}

// TestPageKeepsScrollPosition checks that the page stays where the reader has scrolled to: during updates, after Back
// and after a reload.
func TestPageKeepsScrollPosition(t *testing.T) {
	t.Parallel()
	f := cluster(3, 60)
	base, _ := serve(t, f, "127.0.0.1:0")
	p := open(t, chrome.Start(t, nil, base), base)
	show(p, "endpoints")
	click(p, ".health summary")
	p.Eval(`document.querySelector(".health summary").focus(); scrollTo(0, 900)`, nil)
	const pagerTop = `document.querySelector(".pager").getBoundingClientRect().top`
	p.Eval(`window.pagerTop = `+pagerTop, nil)
	f.set(func() {
		f.status.Checks = append(f.status.Checks, api.Check{Name: "dns", State: api.OK, Reason: "7 names"})
	})
	p.Until(timeout, "the health line is updated", has(".checks", "7 names"))
	var kept []bool
	p.Eval(`[Math.abs(`+pagerTop+` - window.pagerTop) < 2, document.activeElement.matches(".health[open] summary")]`, &kept)
	wantEqual(t, "the table stays in place, and the open health line keeps the focus", kept, []bool{true, true})
	if t.Failed() {
		return
	}

	click(p, ".health summary")
	p.Eval(`scrollTo(0, 700)`, nil)
	p.Until(timeout, "the position is saved", `history.state?.scroll === 700`)
	goBack(p)
	p.Until(timeout, "the same position after Back", drawn["endpoints"]+` && scrollY === 700`)
	reload(p)
	p.Until(timeout, "the same position after a reload", drawn["endpoints"]+` && scrollY === 700`)
}

// TestPageWrongToken checks that any wrong token gets another try.
func TestPageWrongToken(t *testing.T) {
	t.Parallel()
	base, _ := serve(t, cluster(3, 10), "127.0.0.1:0")
	p := chrome.Start(t, nil, base).Page(t)
	chrome.Run(p, chromedp.Navigate(base))
	for _, wrong := range []string{"пароль", "令牌", "wrong"} {
		enterToken(p, wrong)
		p.Until(timeout, wrong+" is refused", has("form [role=alert]", "Wrong token"))
	}
	enterToken(p, token)
	p.Until(timeout, "the page is live", live)
}

// TestPageLinkHasNoToken checks that the token stays out of the address, wherever the user pastes it.
func TestPageLinkHasNoToken(t *testing.T) {
	t.Parallel()
	base, _ := serve(t, cluster(3, 60), "127.0.0.1:0")
	p := chrome.Start(t, nil, base).Page(t)
	chrome.Run(p, chromedp.Navigate(base+"/#/endpoints?q=web&token="+token))
	p.Until(timeout, "the link's search is shown", has(".count", "8 of 60"))
	wantEqual(t, "the address", addressOf(p), base+"/#/endpoints?q=web")

	p.Eval(`location.hash = "#token=`+url.QueryEscape("пароль")+`"`, nil)
	enterToken(p, base+"/#token="+token)
	p.Until(timeout, "the search has survived the token's form", has(".count", "8 of 60"))
	enter(p, ".tools input", base+"/#token="+token)
	p.Until(timeout, "the search is answered", has(".count", "0 of 60"))
	wantEqual(t, "the address after a search for the token", addressOf(p), base+"/#/endpoints")
}
