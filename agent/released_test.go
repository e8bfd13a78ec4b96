package agent

import (
	"os"
	"slices"
	"testing"

	"stellar.io/stellar/internal/base/publish"
)

// TestReleasedRequests: the ports that 2bc412c stored for `endpoint attach --publish` load.
func TestReleasedRequests(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("../testdata/raft/2bc412c/requests")); err != nil {
		t.Fatal(err)
	}
	stored := newRequests(dir, "")
	if err := stored.load(); err != nil {
		t.Fatal(err)
	}
	r, ok := stored.get(subject{Key: key("manual")})
	if !ok || r.Source != SourceManual || r.Created != 1798228749227459298 {
		t.Fatalf("request = %+v, found %t", r, ok)
	}
	ports, err := publish.Parse(r.Publish)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, p := range ports {
		got = append(got, p.String())
	}
	slices.Sort(got)
	if want := []string{"127.0.0.1:5353:53/udp", "8443:443/tcp"}; !slices.Equal(got, want) {
		t.Errorf("ports = %q, want %q", got, want)
	}
}
