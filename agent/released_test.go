package agent

import (
	"errors"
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

// TestReleasedPicks: the request with a network and the picked host port that 87043007 stored load.
func TestReleasedPicks(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("../testdata/raft/87043007/requests")); err != nil {
		t.Fatal(err)
	}
	a := New(Config{Dir: dir})
	if err := errors.Join(a.requests.load(), a.loadPicks()); err != nil {
		t.Fatal(err)
	}
	if list := a.requests.of(subject{Key: key("manual")}); len(list) != 1 || list[0].network() != "staging" || list[0].Publish != "8443:443" {
		t.Errorf("requests = %+v", list)
	}
	if ports := a.picker.picks[subject{Key: key("dynamic")}].ports; len(ports) != 1 || ports[0].String() != "61000:80/tcp" {
		t.Errorf("picked ports = %v", ports)
	}
}

// TestReleasedHistory: the containers' last addresses that 6624efa2 stored load.
func TestReleasedHistory(t *testing.T) {
	t.Parallel()
	h := newAddressHistory("../testdata/raft/6624efa2/requests")
	if err := h.load(); err != nil {
		t.Fatal(err)
	}
	if got := h.last(identity{"default", "staging", "web"}); got.Addr.String() != "10.99.8.2" || got.Owner.Interface != "eth1" {
		t.Errorf("the last address of web = %+v", got)
	}
}
