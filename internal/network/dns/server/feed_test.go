package server

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"stellar.io/stellar/internal/network/dns/control"
)

// TestFeedOfEarlierRelease checks that the server accepts updates without sequence numbers, as earlier releases send
// them.
func TestFeedOfEarlierRelease(t *testing.T) {
	t.Parallel()
	s := New(Config{})
	lines := strings.ReplaceAll(releasedZone, "\n", "") + "\n" +
		`{"networks":null,"machines":null,"records":[{"name":"a.stellar.internal.","addr":"192.0.2.1"}],"gone":["127.0.1.3"]}` + "\n"
	s.takeFeed(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, control.PathFeed, strings.NewReader(lines)))
	if got := s.zone.Entries(); len(got) != 1 || got[0].Value != "192.0.2.1" {
		t.Errorf("names: %+v", got)
	}
}
