//go:build release

package integration

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
)

// TestCrowdedListeners: who opens a thousand connections to a listener of the agent, and
// uses each once, keeps nobody from it and does not hold the agent's descriptors.
func TestCrowdedListeners(t *testing.T) {
	t.Parallel()
	need.Programs(t, "curl")
	n := startNode(t, nodeOptions{flags: []string{"--config", writeConfig(t, "[web]\nlisten = \"127.0.0.1:9643\"")}})
	socket := filepath.Join(n.dir, "run", "stellar.sock")
	descriptors := func() int {
		list, err := os.ReadDir("/proc/" + strconv.Itoa(n.agent.Process.Pid) + "/fd")
		if err != nil {
			t.Fatal(err)
		}
		return len(list)
	}
	for _, l := range []struct {
		name, network, address, path string
		opened, kept                 int // connections
	}{
		{"metrics", "tcp", "127.0.0.1:9642", "/livez", 1000, 64},
		{"web page", "tcp", "127.0.0.1:9643", "/", 1000, 128},
		{"local API", "unix", socket, "/", 4200, 4096},
	} {
		t.Run(l.name, func(t *testing.T) {
			before := descriptors()
			var all []net.Conn
			defer func() {
				for _, c := range all {
					c.Close()
				}
			}()
			ask := func() error {
				var c net.Conn
				if err := n.host.Do(func() (err error) {
					c, err = net.DialTimeout(l.network, l.address, wait.Timeout)
					return err
				}); err != nil {
					return err
				}
				all = append(all, c)
				_ = c.SetDeadline(time.Now().Add(wait.Timeout))
				fmt.Fprintf(c, "GET %s HTTP/1.1\r\nHost: localhost\r\n\r\n", l.path)
				r, err := http.ReadResponse(bufio.NewReader(c), nil)
				if err != nil {
					return err
				}
				return r.Body.Close()
			}
			for i := range l.opened {
				if err := ask(); err != nil {
					t.Fatalf("connection %d: %v", i+1, err)
				}
			}
			n.eventually("descriptors are given back", func() error {
				if more := descriptors() - before; more > l.kept+10 {
					return fmt.Errorf("%d connections hold %d descriptors", l.opened, more)
				}
				return nil
			})
			if err := ask(); err != nil {
				t.Errorf("one more: %v", err)
			}
			if out, err := n.run("status"); err != nil || !strings.Contains(out, n.name) {
				t.Errorf("status: %v\n%s", err, out)
			}
		})
	}
	// A page of a foreign name that leads here reads nothing.
	for host, want := range map[string]string{"evil.example": "421", "localhost": "200", "127.0.0.1:9642": "200", n.name: "200"} {
		out := n.host.Run(t, "curl", "-s", "-o", "/dev/null", "-w", "%{http_code}", "-H", "Host: "+host, "http://127.0.0.1:9642/metrics")
		if out != want {
			t.Errorf("Host %s: %s, want %s", host, out, want)
		}
	}
}
