package reach

import (
	"context"
	"net/netip"
	"time"

	"stellar.io/stellar/internal/ping"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
)

// The MTU of a tunnel cannot be worked out: some links on the way carry less than the
// machines' own, and say nothing of what they drop. Small packets pass there, and every
// download hangs. So each tunnel is tried with packets of full size.

const (
	mtuLook = time.Second
	// mtuAgain is how long a measurement holds, unless the other end moves.
	mtuAgain = 10 * time.Minute
	mtuWait  = time.Second
)

// carried are the sizes that are tried below the device's own: what is left of common links
// (PPPoE, clouds, switches of VLANs, other tunnels) when WireGuard has taken its part. It
// fills packets up to multiples of 16.
var carried = []int{1424, 1408, 1392, 1376, 1360, 1328, 1312, 1280, 1232, 1216, 1088, 992, 576}

// size is what a tunnel carries.
type size struct {
	mtu  int
	at   netip.AddrPort // where the other end was then
	when time.Time
}

// measure finds out what each tunnel in use carries, until ctx ends, and calls moved when a
// route has to change.
func (w *Ways) measure(ctx context.Context, moved func()) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(mtuLook):
		}
		for node, target := range w.unmeasured() {
			most := w.device.MTU()
			if target.at.Addr().Is6() {
				most -= 20 // its header is longer, and the kernel would send each packet in two parts
			}
			got, err := carries(ctx, target.host, most)
			if err != nil || got == 0 {
				w.log.Debug("it is not known what a tunnel carries", "node", node, "err", err)
				continue
			}
			w.mu.Lock()
			was, known := w.sizes[node]
			w.sizes[node] = size{got, target.at, time.Now()}
			w.mu.Unlock()
			if got != was.mtu && (known || got != w.device.MTU()) {
				w.log.Info("what a tunnel carries", "node", node, "mtu", got)
				moved()
			}
		}
	}
}

// carries returns the largest size that gets to host and back, 0 for none.
func carries(ctx context.Context, host netip.Addr, device int) (int, error) {
	s, err := ping.Open(true)
	if err != nil {
		return 0, err
	}
	defer s.Close()
	for _, mtu := range append([]int{device}, carried...) {
		passes := false
		err := s.Run(ctx, ping.Options{Target: host, Count: 3, Interval: 50 * time.Millisecond, Wait: mtuWait, Size: mtu - ping.Overhead}, func(r ping.Result) error {
			passes = passes || r.OK()
			return nil
		})
		if err != nil || mtu <= device && passes {
			return mtu, err
		}
	}
	return 0, nil
}

// probed is the other end of a tunnel.
type probed struct {
	host netip.Addr // its host's, in its subnet
	at   netip.AddrPort
}

// unmeasured returns the tunnels that answer and whose size is not known any more.
func (w *Ways) unmeasured() map[string]probed {
	out := map[string]probed{}
	now := time.Now()
	for _, c := range w.device.Contacts() {
		w.mu.Lock()
		s := w.sizes[c.Node]
		tunnelled := w.applied.Peers[c.Node].Path == routes.Tunnel
		w.mu.Unlock()
		if tunnelled && c.Alive(now) && (s.at != c.Endpoint || now.Sub(s.when) > mtuAgain) {
			out[c.Node] = probed{at: c.Endpoint}
		}
	}
	w.cluster.View(func(s *ipam.State) {
		for name, p := range out {
			m, _ := s.NodeByName(name)
			for sub := range s.SubnetsOf(m.ID) {
				if sub.Network == ipam.DefaultNetwork {
					p.host = HostAddress(sub)
				}
			}
			if out[name] = p; !p.host.IsValid() {
				delete(out, name)
			}
		}
	})
	return out
}
