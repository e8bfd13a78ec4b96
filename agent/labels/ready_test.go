package labels

import (
	"strings"
	"testing"
)

func TestReady(t *testing.T) {
	t.Parallel()
	const badForm, badPath = "is not tcp:PORT or http:PORT/PATH", "has an invalid path"
	for _, tt := range []struct {
		in     string
		port   uint16
		path   string
		reason string
	}{
		{in: "tcp:5432", port: 5432},
		{in: "http:8080/healthz", port: 8080, path: "/healthz"},
		{in: "http:8008/replica?lag=16MB&a=b%20c", port: 8008, path: "/replica?lag=16MB&a=b%20c"},
		{in: "http:80", port: 80, path: "/"},
		{in: "8080", reason: badForm},
		{in: "tcp:80/healthz", reason: badForm},
		{in: "https:443/healthz", reason: badForm},
		{in: "http://db:8080/healthz", reason: badForm},
		{in: "http:/healthz", reason: badForm},
		{in: "http:0/", reason: badForm},
		{in: "http:65536/", reason: badForm},
		{in: "http:80/a b", reason: badPath},
		{in: "http:80/a\r\nHost: b", reason: badPath},
		{in: "http:80/a#b", reason: badPath},
		{in: "http:80/100%", reason: badPath},
		{in: "http:80/ü", reason: badPath},
		{in: "http:80/" + strings.Repeat("a", maxValue), reason: "is longer than"},
	} {
		var w Wish
		refused := w.Set(Ready, tt.in)
		if (refused != nil) != (tt.reason != "") || refused != nil && !strings.Contains(refused.Reason, tt.reason) {
			t.Errorf("%q: refused with %v, want %q", tt.in, refused, tt.reason)
		}
		if w.Ready != tt.port || w.ReadyPath != tt.path {
			t.Errorf("%q: port %d and path %q, want %d and %q", tt.in, w.Ready, w.ReadyPath, tt.port, tt.path)
		}
	}
}
