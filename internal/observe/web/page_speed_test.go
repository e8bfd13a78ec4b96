//go:build release

package web_test

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"

	"stellar.io/stellar/internal/observe/web"
	"stellar.io/stellar/internal/testx/bench"
	"stellar.io/stellar/internal/testx/chrome"
)

const (
	nodes, endpoints = 1024, 10000
	measured         = 20 * time.Second // of the view that costs most; the others: a quarter
	eventsEvery      = 50 * time.Millisecond
)

// serveEnv, when it is set, makes the test's program the server that is measured: the
// agent's part without the browser's.
const serveEnv = "STELLAR_TEST_WEB"

// TestMain runs the tests, or the server that is measured.
func TestMain(m *testing.M) {
	if os.Getenv(serveEnv) != "" {
		if err := serveCluster(); err != nil {
			log.Fatal(err)
		}
		return
	}
	os.Exit(m.Run())
}

func serveCluster() error {
	f := cluster(nodes, endpoints)
	l, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	go func() {
		for i := 0; ctx.Err() == nil; i++ {
			time.Sleep(eventsEvery)
			f.happen("attach", fmt.Sprintf("default/web-%d", i), "172.16.0.9 on eth0, held, 5.8ms")
			f.set(func() { // the answers change, too
				f.endpoints[i%endpoints].Since = time.Now()
				f.subnets[i%nodes].Used ^= 1
			})
		}
	}()
	fmt.Println(l.Addr())
	return web.New(f, token, nil).Run(ctx, l)
}

// startServer starts it and returns its address and pid.
func startServer(t testing.TB) (base string, pid int) {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(self)
	cmd.Env = append(os.Environ(), serveEnv+"=1", "GORACE=atexit_sleep_ms=0")
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		_ = cmd.Wait() // it was told to go
	})
	line, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	return "http://" + strings.TrimSpace(line), cmd.Process.Pid
}

// cpu returns the processor time that a process has used.
func cpu(t testing.TB, pid int) time.Duration {
	t.Helper()
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		t.Fatal(err)
	}
	fields := strings.Fields(string(data[strings.LastIndexByte(string(data), ')')+1:]))
	var ticks int
	for _, f := range fields[11:13] { // utime and stime, fields 14 and 15 of proc(5)
		n, err := strconv.Atoi(f)
		if err != nil {
			t.Fatal(err)
		}
		ticks += n
	}
	return time.Duration(ticks) * time.Second / 100
}

// whenShown notes in the page when 50 rows are there and were painted.
const whenShown = `new MutationObserver((_, o) => {
  if (document.querySelectorAll("tbody tr").length < 50) return;
  o.disconnect();
  requestAnimationFrame(() => setTimeout(() => { window.shown = performance.now(); }));
}).observe(document, { childList: true, subtree: true })`

var tableViews = []string{"machines", "names", "ports", "map", "endpoints", "routes"}

// TestPageLargeCluster: the tables of a large cluster that keeps changing are shown and searched.
func TestPageLargeCluster(t *testing.T) {
	base, _ := startServer(t)
	b := chrome.Start(t, nil, base)
	for _, view := range tableViews {
		_, p := openTimed(t, b, base, view)
		if view == "endpoints" {
			p.Eval(`document.querySelector(".listing input").focus()`, nil)
			press(p, "cache-004")
			p.Until(timeout, "a search is answered", `/^\d+ of 10,000/.test(document.querySelector(".listing .count").innerText)`)
		}
		chrome.Run(p, chromedp.Navigate("about:blank"))
	}
}

// BenchmarkPageLoad measures how soon the tables of a large cluster are visible.
func BenchmarkPageLoad(b *testing.B) {
	base, _ := startServer(b)
	browser := chrome.Start(b, nil, base)
	load := func(view string) time.Duration {
		shown, p := openTimed(b, browser, base, view)
		chrome.Run(p, chromedp.Navigate("about:blank"))
		return shown
	}
	load("map") // the first load also pays for the browser's start
	for _, view := range tableViews {
		took := make([]time.Duration, 5)
		for i := range took {
			took[i] = load(view)
		}
		slices.Sort(took)
		bench.Time(b, view+": 50 rows visible, median", took[len(took)/2])
	}
}

// BenchmarkPageCPU measures what an open view of a large cluster costs the agent.
func BenchmarkPageCPU(b *testing.B) {
	base, pid := startServer(b)
	browser := chrome.Start(b, nil, base)
	for _, view := range viewNames {
		p := open(b, browser, base)
		show(p, view)
		time.Sleep(2 * time.Second) // what opening it has cost is over
		used, start := cpu(b, pid), time.Now()
		if view == "endpoints" {
			time.Sleep(measured * 3 / 4)
		}
		time.Sleep(measured / 4)
		share := float64(cpu(b, pid)-used) / float64(time.Since(start))
		b.Logf("%s open: %.1f%% of a core in the agent", view, 100*share)
		chrome.Run(p, chromedp.Navigate("about:blank"))
	}
}

// BenchmarkPageEvent measures how soon an open page shows a new event.
func BenchmarkPageEvent(b *testing.B) {
	f := cluster(3, 60)
	base, _ := serve(b, f, "127.0.0.1:0")
	p := open(b, chrome.Start(b, nil, base), base)
	show(p, "events")
	start := time.Now()
	f.happen("attach", "default/fresh", "just now")
	p.Until(timeout, "the event is on top", `document.querySelector(".events li").innerText.includes("default/fresh")`)
	bench.Time(b, "new event visible", time.Since(start))
}

// openTimed opens a view in a tab without cache or storage, and returns how long after
// the navigation's start 50 rows were painted.
func openTimed(t testing.TB, b *chrome.Browser, base, view string) (time.Duration, *chrome.Page) {
	t.Helper()
	p := b.Page(t)
	chrome.Call(p, page.AddScriptToEvaluateOnNewDocument, page.AddScriptToEvaluateOnNewDocumentParams{Source: whenShown})
	chrome.Run(p, chromedp.Navigate(base+"/#token="+token))
	if view != "machines" { // the address takes the place of the token's
		p.Until(timeout, "live", live)
		p.Eval(`window.shown = 0; location.hash = "#/`+view+`"; location.reload()`, nil)
	}
	p.Until(timeout, "50 rows are visible", `location.hash === "#/`+view+`" && window.shown`)
	var ms float64
	p.Eval(`window.shown`, &ms)
	return time.Duration(ms * float64(time.Millisecond)), p
}
