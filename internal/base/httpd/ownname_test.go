package httpd

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestOwnName: the port of metrics answers whoever calls the machine what it is called,
// and no page whose foreign name was made to lead here.
func TestOwnName(t *testing.T) {
	t.Parallel()
	host, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	h := OwnName(func() []string { return []string{"db-7"} }, func() []string { return nil }, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	for _, tc := range []struct {
		host string
		want int
	}{
		{"", 200}, {"127.0.0.1:9642", 200}, {"192.0.2.7", 200}, {"[::1]:9642", 200}, {"localhost:9642", 200}, {"LocalHost.", 200},
		{"db-7:9642", 200}, {"DB-7", 200}, {strings.ToUpper(host) + ":9642", 200},
		{"evil.example:9642", 421}, {"db-7.evil.example", 421}, {host + ".evil.example", 421}, {"127.0.0.1.evil.example", 421},
	} {
		r := httptest.NewRequest(http.MethodGet, "/metrics", nil)
		r.Host = tc.host
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		if w.Code != tc.want || w.Code != 200 && !strings.Contains(w.Body.String(), "/etc/hosts") {
			t.Errorf("Host %q: %d %s", tc.host, w.Code, w.Body)
		}
	}
}

func TestHasName(t *testing.T) {
	t.Parallel()
	host, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	short, _, _ := strings.Cut(host, ".")
	file := func(name, text string) string {
		path := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	hosts := file("hosts", "\ufeff127.0.0.1 localhost # not.this\r\n10.0.0.9\tMetrics.Example.com m\r\n")
	domains := func() []string { return []string{"corp.example.", "Lab.example"} }
	for name, want := range map[string]bool{
		"metrics.example.com": true, "m": true, "not.this": false, "10.0.0.9": false, short + ".corp.example": true, short + ".lab.example": true,
		short + ".other.example": false, "x.corp.example": false, "corp.example": false,
	} {
		if got := hasName(name, hosts, domains); got != want {
			t.Errorf("%s: %v", name, got)
		}
	}
	if hasName("m", hosts+"-", domains) {
		t.Error("a name from files that are not there")
	}
}
