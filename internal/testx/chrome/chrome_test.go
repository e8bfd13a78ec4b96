//go:build release

package chrome_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/chrome"
	"stellar.io/stellar/internal/testx/wait"
)

// serve starts a server with an empty page and returns its URL and request counter.
func serve(t *testing.T) (string, *atomic.Int64) {
	var requests atomic.Int64
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		if r.URL.Path == "/missing" {
			http.NotFound(w, r)
			return
		}
		w.Header().Set("Content-Security-Policy", "style-src 'none'")
		_, _ = io.WriteString(w, "<!doctype html><body>")
	}))
	t.Cleanup(s.Close)
	return s.URL, &requests
}

// The page tests assert that Problems is empty, so each kind of error must reach it.
func TestProblems(t *testing.T) {
	t.Parallel()
	url, _ := serve(t)
	p := chrome.Start(t, nil, url).Page(t)
	chrome.Run(p, chromedp.Navigate(url))
	for script, want := range map[string]string{
		`console.error("logged", 1)`:                      `"logged" 1`,
		`setTimeout(() => { throw new Error("thrown") })`: "thrown",
		`void Promise.reject(new Error("rejected"))`:      "rejected",
		`document.body.innerHTML = "<style>p{}</style>"`:  "Content Security Policy",
		`void fetch("/missing")`:                          "/missing",
	} {
		p.Eval(script, nil)
		wait.Until(t, script, func() error {
			if got := strings.Join(p.Problems(), "\n"); !strings.Contains(got, want) {
				return fmt.Errorf("problems are %q, want %q", got, want)
			}
			return nil
		})
	}
}

func TestOnlyListedServersAreReachable(t *testing.T) {
	t.Parallel()
	listed, _ := serve(t)
	unlisted, requests := serve(t)
	p := chrome.Start(t, nil, listed).Page(t)
	chrome.Run(p, chromedp.Navigate(listed))
	for url, want := range map[string]bool{listed: true, unlisted: false} {
		var got bool
		p.Eval(fmt.Sprintf(`fetch(%q, {mode: "no-cors"}).then(() => true, () => false)`, url), &got)
		if got != want {
			t.Errorf("%s reachable: %t, want %t", url, got, want)
		}
	}
	if n := requests.Load(); n != 0 {
		t.Errorf("the unlisted server got %d requests", n)
	}
}

func TestProcessesEndWithTest(t *testing.T) {
	t.Parallel()
	ns := testx.NewNetNS(t)
	pids := func() []string { return strings.Fields(ns.Run(t, "ip", "netns", "pids", ns.Name)) }
	idle := len(pids()) // ip lists itself
	t.Run("browser", func(t *testing.T) {
		chrome.Start(t, ns).Page(t)
		if len(pids()) == idle {
			t.Error("the browser does not run in the namespace")
		}
	})
	if got := pids(); len(got) != idle {
		t.Errorf("processes in the namespace: %v, want %d", got, idle)
	}
}
