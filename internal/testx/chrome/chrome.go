//go:build release

// Package chrome is the fixture of the browser tests: it starts a headless Chromium for
// chromedp and records the console errors of each tab. The build tag keeps chromedp out of
// the other tests.
package chrome

import (
	"context"
	"errors"
	"net/url"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/wait"
)

// programs are the names under which distributions install Chromium.
var programs = []string{"chromium", "chromium-browser", "google-chrome-stable"}

// Browser is a running Chromium. Its processes are killed when the test ends.
type Browser struct {
	ctx context.Context // chromedp's handle of the browser
}

// Start starts Chromium in ns, or in the test's own namespace if ns is nil. The browser can
// connect only to the hosts and ports of serverURLs. The test skips if Chromium is missing.
func Start(t testing.TB, ns *testx.NetNS, serverURLs ...string) *Browser {
	t.Helper()
	i := slices.IndexFunc(programs, func(name string) bool {
		_, err := exec.LookPath(name)
		return err == nil
	})
	if i < 0 {
		t.Skip("needs Chromium: not on PATH (apt-get install chromium)")
	}
	// Not t.TempDir: its path can be too long for Chromium's Unix socket.
	home, err := os.MkdirTemp("", "stellar-chrome-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(home); err != nil {
			t.Error(err)
		}
	})
	ctx, stop := chromedp.NewExecAllocator(context.Background(), append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(programs[i]),
		chromedp.NoSandbox, // unavailable to root, and only our own page is loaded
		chromedp.Flag("disable-gpu", true),
		chromedp.Flag("disable-component-update", true),
		chromedp.Flag("lang", "en-GB"),
		chromedp.Flag("no-proxy-server", true),
		chromedp.Flag("host-resolver-rules", resolverRules(t, serverURLs)),
		chromedp.Env("HOME="+home, "XDG_RUNTIME_DIR="+home, "TMPDIR="+home, "TZ=UTC"),
		chromedp.Env("DBUS_SYSTEM_BUS_ADDRESS=disabled:", "DBUS_SESSION_BUS_ADDRESS=disabled:"),
		chromedp.ModifyCmdFunc(func(cmd *exec.Cmd) { isolate(cmd, ns) }),
	)...)
	t.Cleanup(stop) // kills the browser and waits for it
	ctx, cancel := chromedp.NewContext(ctx)
	t.Cleanup(cancel)
	if err := connect(ctx, cancel); err != nil {
		t.Fatalf("start Chromium: %v", err)
	}
	return &Browser{ctx: ctx}
}

// resolverRules makes every name, address and port unresolvable except those of serverURLs.
// This also stops the requests that Chromium makes on its own.
func resolverRules(t testing.TB, serverURLs []string) string {
	t.Helper()
	var rules string
	for _, s := range serverURLs {
		u, err := url.Parse(s)
		if err != nil {
			t.Fatal(err)
		}
		rules += "MAP " + u.Host + " " + u.Host + ","
	}
	return rules + "MAP * ~NOTFOUND"
}

// isolate runs cmd in ns and in a process group that is killed as a whole.
func isolate(cmd *exec.Cmd, ns *testx.NetNS) {
	if ns != nil {
		// chromedp starts cmd on a thread of its own, so ns.Do would have no effect.
		cmd.Args = append([]string{"nsenter", "--net=" + ns.Path}, cmd.Args...)
		cmd.Path, cmd.Err = exec.LookPath("nsenter")
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
}

// connect starts the browser or tab of ctx, and cancels it if that hangs. A deadline on ctx
// would instead limit the lifetime of the browser or tab.
func connect(ctx context.Context, cancel context.CancelFunc) error {
	timer := time.AfterFunc(wait.Timeout, cancel)
	err := chromedp.Do(ctx)
	if !timer.Stop() {
		return errors.Join(context.DeadlineExceeded, err)
	}
	return err
}
