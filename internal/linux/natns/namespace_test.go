package natns

import (
	"net/netip"
	"os"
	"testing"
	"time"

	"stellar.io/stellar/internal/linux/ping"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

// TestNamespaceAnswersNoPing pings the namespace's own addresses, to which no translation applies.
func TestNamespaceAnswersNoPing(t *testing.T) {
	need.Root(t)
	t.Parallel()
	netns := testx.NewNetNS(t)
	netns.Run(t, "ip", "link", "set", "lo", "up")
	wantAnswers := func(want bool) {
		t.Helper()
		for _, own := range []netip.Addr{netip.MustParseAddr("127.0.0.1"), netip.IPv6Loopback()} {
			if got := answersPing(t, netns, own); got != want {
				t.Errorf("%s answers pings: %t, want %t", own, got, want)
			}
		}
	}
	wantAnswers(true)
	file, err := os.Open(netns.Path)
	if err != nil {
		t.Fatal(err)
	}
	ns := &Namespace{file}
	defer ns.Close()
	if err := ns.Translate(Translation{}); err != nil {
		t.Fatal(err)
	}
	wantAnswers(false)
}

func answersPing(t *testing.T, netns *testx.NetNS, target netip.Addr) (answered bool) {
	t.Helper()
	err := netns.Do(func() error {
		socket, err := ping.OpenFor(target, false)
		if err != nil {
			return err
		}
		defer socket.Close()
		options := ping.Options{Target: target, Count: 1, Interval: time.Second, Wait: time.Second, Size: 56}
		return socket.Run(t.Context(), options, func(r ping.Result) error {
			answered = r.OK()
			return nil
		})
	})
	if err != nil {
		t.Fatal(err)
	}
	return answered
}
