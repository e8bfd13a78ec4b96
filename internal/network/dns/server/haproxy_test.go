//go:build release

package server

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
)

// TestHAProxyRecipe: with the configuration of examples/replicas/README.md, HAProxy has each of 1 to 200
// replicas as a server. The replicas do not exist, so health checks are off.
func TestHAProxyRecipe(t *testing.T) {
	need.Programs(t, "haproxy")
	b := startServer(t, "")
	b.Apply(zone.Update{Settings: &zone.Settings{Listen: addr("127.0.0.53"), Clients: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/24")}}})

	page, err := os.ReadFile("../../../../examples/replicas/README.md")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	config, admin := filepath.Join(dir, "haproxy.cfg"), filepath.Join(dir, "admin")
	recipe := regexp.MustCompile("(?s)\ndefaults\n.*?server-template[^`]*").Find(page)
	text := strings.NewReplacer("parse-resolv-conf", "nameserver test "+b.at+"\n  timeout resolve 50ms", ":8000", filepath.Join(dir, "in"), " check ", " ").Replace(string(recipe))
	if err := os.WriteFile(config, []byte("global\n  stats socket "+admin+text), 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	proxy := exec.CommandContext(ctx, "haproxy", "-db", "-f", config)
	if err := proxy.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { cancel(); _ = proxy.Wait() }()

	for n := 1; n <= 200; n++ {
		b.Apply(zone.Update{Hosts: []zone.Host{{Addr: netip.AddrFrom4([4]byte{127, 0, 4, byte(n)}), Network: "default", Name: fmt.Sprint("web-", n), Services: []string{"web"}, Port: 80}}})
		wait.Until(t, fmt.Sprintf("HAProxy has %d servers", n), func() error {
			c, err := net.Dial("unix", admin)
			if err != nil {
				return err
			}
			defer func() { _ = c.Close() }()
			if _, err := io.WriteString(c, "show servers state web\n"); err != nil {
				return err
			}
			state, err := io.ReadAll(c)
			if up := len(regexp.MustCompile(` 127\.0\.4\.\d+ 2 `).FindAll(state, -1)); err == nil && up != n {
				return fmt.Errorf("%d are up", up)
			}
			return err
		})
	}
}
