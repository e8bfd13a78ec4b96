package feeder

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

// The host has a stateful firewall. The container's firewall drops one port and rejects another.
const (
	hostFirewall = `add table ip host
add chain ip host input { type filter hook input priority 0; policy drop; }
add rule ip host input ct state established,related accept`
	containerFirewall = `add table ip container
add chain ip container input { type filter hook input priority 0; }
add rule ip container input tcp dport 83 drop
add rule ip container input tcp dport 84 reject`
)

// TestProbesLeaveNoTrace runs on the real kernel. After each kind of probe the host's conntrack table is empty, and the
// program behind a TCP probe has seen no connection.
func TestProbesLeaveNoTrace(t *testing.T) {
	t.Parallel()
	need.Programs(t, "nft", "conntrack")
	lan := testx.NewLAN(t, 2)
	host, container := lan.Hosts[0], lan.Hosts[1]
	host.Run(t, "nft", hostFirewall)
	container.Run(t, "nft", containerFirewall)
	database, web := listenIn(t, container, ":80"), listenIn(t, container, ":81")
	var server sync.WaitGroup
	defer server.Wait()
	defer web.Close()
	server.Go(func() { serveOK(web) })

	p := newProber(nil)
	defer p.wait()
	for _, tt := range []struct {
		name          string
		port          uint16
		path, failure string
	}{
		{"open TCP port", 80, "", ""},
		{"HTTP server", 81, "/", ""},
		{"closed port", 82, "", "refuses connections"},
		{"dropped SYN", 83, "", "accepts no connection"},
		{"ICMP rejection", 84, "", "refuses connections"},
	} {
		var result probeResult
		if err := host.Do(func() error {
			result = p.probeOnce(t.Context(), netip.AddrPortFrom(netip.MustParseAddr("192.0.2.2"), tt.port), tt.path)
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(result.failure, tt.failure) || (result.failure == "") != (tt.failure == "") {
			t.Errorf("%s: the failure is %q, want %q", tt.name, result.failure, tt.failure)
		}
		if flows := host.Run(t, "conntrack", "-L"); strings.Contains(flows, fmt.Sprintf("port=%d ", tt.port)) {
			t.Errorf("%s: the host still tracks the probe:\n%s", tt.name, flows)
		}
	}
	if err := database.SetDeadline(time.Now().Add(50 * time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	if _, err := database.Accept(); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the program has seen the TCP probe: Accept returns %v", err)
	}
}

func listenIn(t *testing.T, ns *testx.NetNS, address string) *net.TCPListener {
	t.Helper()
	var l net.Listener
	if err := ns.Do(func() (err error) {
		l, err = net.Listen("tcp4", address)
		return err
	}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l.(*net.TCPListener)
}

// serveOK answers each request with the status 200, until l is closed.
func serveOK(l net.Listener) {
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		if _, err := http.ReadRequest(bufio.NewReader(conn)); err == nil {
			_, _ = io.WriteString(conn, statusOK+"\r\n") // A failed write fails the probe.
		}
		_ = conn.Close()
	}
}
