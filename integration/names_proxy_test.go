//go:build release

package integration

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
)

// backend is a container with a program that answers by HTTP.
type backend struct {
	n      *node
	id     string
	server *http.Server
}

func startBackend(t *testing.T, n *node, id string) *backend {
	t.Helper()
	b := &backend{n, id, &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, id) })}}
	n.start(id, "service", "web", "ready", "tcp:8080")
	var l net.Listener
	inside(t, n.pidOf(id), func() (err error) { l, err = net.Listen("tcp4", ":8080"); return err })
	go b.server.Serve(l) //nolint:errcheck // ends with stop
	return b
}

// stop ends the program as good ones do: it answers what it has begun. Then the container goes.
func (b *backend) stop(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), quiet)
	defer cancel()
	if err := b.server.Shutdown(ctx); err != nil {
		t.Error(err)
	}
	if err := b.n.containerd.Remove("default", b.id); err != nil {
		t.Fatal(err)
	}
}

// exampleOf returns the example of docs/names.md that has the given word.
func exampleOf(t *testing.T, word string) string {
	t.Helper()
	text, err := os.ReadFile("../docs/names.md")
	if err != nil {
		t.Fatal(err)
	}
	for i, part := range strings.Split(string(text), "\n```") {
		if i%2 == 1 && strings.Contains(part, word) {
			_, part, _ = strings.Cut(part, "\n") // behind the language
			return part
		}
	}
	t.Fatalf("docs/names.md has no example with %q", word)
	return ""
}

// TestProxies: HAProxy and Caddy, with the lines of docs/names.md, lose no request while all
// containers of a service are replaced, one after the other.
func TestProxies(t *testing.T) {
	need.Programs(t, "haproxy", "caddy")
	nodes := startClusterOf(t, 2, nodeOptions{})
	var backends []*backend
	for i := range 10 {
		backends = append(backends, startBackend(t, nodes[i%2], fmt.Sprintf("old-%d", i)))
	}
	configs := map[string]string{
		"haproxy": exampleOf(t, "server-template") + "\n",
		"caddy":   "{\n  admin off\n}\nhttp://127.0.0.1:8000 {\n" + exampleOf(t, "dynamic srv") + "\n}\n",
	}
	commands := map[string]string{"haproxy": "haproxy -db -f", "caddy": "caddy run --adapter caddyfile --config"}
	var proxies sync.WaitGroup
	stop := make(chan struct{})
	for name, config := range configs {
		id := unique(name)
		nodes[0].start(id)
		pid := nodes[0].pidOf(id)
		dir := t.TempDir()
		resolv, err := os.ReadFile(fmt.Sprintf("/proc/%d/root/etc/resolv.conf", pid))
		if err != nil {
			t.Fatal(err)
		}
		for file, text := range map[string]string{"config": config, "resolv.conf": string(resolv)} {
			if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		// The program of this machine, with the container's network and resolv.conf.
		cmd := exec.Command("nsenter", fmt.Sprintf("--net=/proc/%d/ns/net", pid), "unshare", "-m", "sh", "-c",
			`mount --bind "$0/resolv.conf" /etc/resolv.conf && exec `+commands[name]+` "$0/config"`, dir)
		cmd.Env = append(os.Environ(), "HOME="+dir)
		log, err := os.Create(filepath.Join(dir, "log"))
		if err != nil {
			t.Fatal(err)
		}
		cmd.Stdout, cmd.Stderr = log, log
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			_ = cmd.Process.Signal(syscall.SIGTERM)
			_ = cmd.Wait()
			if text, _ := os.ReadFile(log.Name()); t.Failed() {
				t.Logf("%s says:\n%.4000s", name, text)
			}
		})
		client := &http.Client{Timeout: wait.Timeout, Transport: &http.Transport{
			MaxIdleConnsPerHost: 50,
			DialContext: func(context.Context, string, string) (c net.Conn, err error) {
				inside(t, pid, func() error { c, err = net.Dial("tcp4", "127.0.0.1:8000"); return nil })
				return c, err
			},
		}}
		get := func() error {
			r, err := client.Get("http://web/")
			if err != nil {
				return err
			}
			defer r.Body.Close()
			text, err := io.ReadAll(r.Body)
			if err == nil && r.StatusCode != http.StatusOK {
				err = fmt.Errorf("%s: %.80s", r.Status, text)
			}
			return err
		}
		nodes[0].eventually(name+" answers", get)
		proxies.Go(func() { asks(t, name, stop, get) })
	}
	for i, old := range backends {
		backends[i] = startBackend(t, nodes[i%2], fmt.Sprintf("new-%d", i))
		time.Sleep(500 * time.Millisecond) // as who replaces them waits a little
		old.stop(t)
	}
	time.Sleep(2 * time.Second)
	close(stop)
	proxies.Wait()
	for _, b := range backends {
		b.stop(t)
	}
}

// asks has a proxy answer 1,000 requests a second until stop, and fails for each that it does not.
func asks(t *testing.T, name string, stop <-chan struct{}, get func() error) {
	var done, failed atomic.Int32
	var workers sync.WaitGroup
	began := time.Now()
	tick := make(chan struct{})
	for range 50 {
		workers.Go(func() {
			for range tick {
				if err := get(); err != nil && failed.Add(1) <= 5 {
					t.Errorf("%s: %v", name, err)
				}
				done.Add(1)
			}
		})
	}
	clock := time.NewTicker(time.Millisecond)
	defer clock.Stop()
	for open := true; open; {
		select {
		case <-stop:
			open = false
		case <-clock.C:
			tick <- struct{}{}
		}
	}
	close(tick)
	workers.Wait()
	t.Logf("%s: %d of %d requests failed, %.0f a second", name, failed.Load(), done.Load(), float64(done.Load())/time.Since(began).Seconds())
}
