//go:build release

package integration

import (
	"testing"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

// TestRouterExported: a router that runs BIRD or FRR without an agent forwards with what `route
// export` prints for it, as it stands.
func TestRouterExported(t *testing.T) {
	t.Parallel()
	need.Programs(t, "bird", "/usr/lib/frr/staticd")
	s := testx.NewSwitches(t, 2)
	a := newRoutedNode(t, s, 0, "[routes]\nrouter = \"192.168.1.2\"")
	b := newRoutedNode(t, s, 1, "[routes]\nrouter = \"192.168.2.2\"")
	a.startAgent("--init")
	a.awaitReady()
	b.startAgent()
	b.join(a, a.token())
	a.takes("router", b)
	a.start("ca")
	eb := b.start("cb")
	for _, speaker := range []struct {
		format, before string
		run            func(dir, conf string) (stop func())
	}{
		{"bird", "protocol device { }\nprotocol kernel { ipv4 { import none; export all; }; }\n", func(dir, conf string) func() {
			return startBird(t, a, s.Router, dir, conf)
		}},
		{"frr", "", func(dir, conf string) func() { return startFRR(t, a, s.Router, dir, conf, "zebra", "staticd") }},
	} {
		if out, err := a.exec("ca", "ping", "-c", "1", "-W", "1", eb.Address); err == nil {
			t.Fatalf("the router knows the way before it is told by %s:\n%s", speaker.format, out)
		}
		dir := speakerDir(t)
		stop := speaker.run(dir, fileIn(t, dir, "conf", speaker.before+a.cli("route", "export", "--format", speaker.format)))
		a.firstReply("ca", eb.Address)
		stop()
		for _, proto := range []string{"bird", "static"} { // killed, they leave their routes
			s.Router.Run(t, "ip", "route", "flush", "proto", proto)
		}
	}
}
