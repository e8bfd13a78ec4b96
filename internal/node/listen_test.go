package node

import (
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// Metrics and health are served before there is a cluster.
func TestHealthWithoutACluster(t *testing.T) {
	t.Parallel()
	n := lone(t)
	h := n.Handler(n.reg)
	get := func(path string) (code int, body string) {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
		return w.Code, w.Body.String()
	}
	for path, want := range map[string]int{"/livez": 200, "/healthz": 200, "/readyz": 503, "/readyz?noleader": 503, "/metrics": 200, "/debug/pprof/": 404} {
		if code, body := get(path); code != want {
			t.Errorf("%s: %d %s", path, code, body)
		}
	}
	if _, body := get("/readyz?verbose"); !strings.HasPrefix(body, "WARN ready: ") || !strings.Contains(body, "\nWARN leader: no leader yet") || !strings.HasSuffix(body, "not ready\n") {
		t.Errorf("verbose:\n%s", body)
	}
	if _, body := get("/metrics"); !strings.Contains(body, `stellar_check_state{check="ready"} 1`) || !strings.Contains(body, "raft_apply ") {
		t.Errorf("metrics before there is a cluster:\n%s", body)
	}
}

// TestListenTCPKeepsFamily: an IPv4 wildcard opens no IPv6 socket.
func TestListenTCPKeepsFamily(t *testing.T) {
	t.Parallel()
	var l net.Listener
	if err := testx.NewNetNS(t).Do(func() (err error) {
		l, err = listenTCP(t.Context(), net.ListenConfig{}, netip.MustParseAddrPort("0.0.0.0:0"))
		return err
	}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	if at := l.Addr().String(); !strings.HasPrefix(at, "0.0.0.0:") {
		t.Errorf("it listens at %s", at)
	}
}

// TestMetricsListenBeforeDHCP: a missing address does not keep the agent from starting.
func TestMetricsListenBeforeDHCP(t *testing.T) {
	t.Parallel()
	n, at := lone(t), netip.MustParseAddrPort("192.0.2.1:9642")
	host := testx.NewNetNS(t)
	host.Run(t, "ip", "link", "set", "lo", "up")
	var l net.Listener
	if err := host.Do(func() (err error) { l, err = n.listenMetrics(t.Context(), at); return err }); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	if got := l.Addr().String(); got != at.String() {
		t.Errorf("the listener is at %s, want %s", got, at)
	}
}

// A Prometheus in a container calls a node by its name in the cluster's DNS.
func TestMetricsAnswerNodeNames(t *testing.T) {
	t.Parallel()
	n := lone(t)
	name := n.Identity().Name
	for host, want := range map[string]int{
		name: 200, name + ".node:9642": 200, name + ".node.stellar.internal:9642": 200, name + ".node.stellar.internal.": 200,
		"other.node.stellar.internal": 421, name + ".node.example.com": 421,
	} {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/livez", nil)
		r.Host = host
		n.metricsHandler().ServeHTTP(w, r)
		if w.Code != want {
			t.Errorf("Host %q: status %d, want %d", host, w.Code, want)
		}
	}
}
