package netsetup

import (
	"fmt"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
)

// TestStaleFlows checks each event after which a detached address must have no connections, and that other containers
// keep theirs.
func TestStaleFlows(t *testing.T) {
	t.Parallel()
	need.Programs(t, "conntrack")
	for name, after := range map[string]func(b *bed, detached, other *container){
		"the address is attached again": func(b *bed, detached, _ *container) { b.attach(detached.spec.Addr.String()) },
		"the address is bound again":    func(b *bed, detached, _ *container) { b.n.FlushIfStale(detached.spec.Addr) },
		"a port is published": func(b *bed, _, other *container) {
			port := publish.Port{Protocol: unix.IPPROTO_TCP, HostPort: 8080, Container: 80}
			if err := b.n.Publish(b.t.Context(), other.spec.Owner, other.spec.Addr, []publish.Port{port}); err != nil {
				b.t.Fatal(err)
			}
		},
		"Run flushes periodically": func(b *bed, detached, _ *container) {
			b.run()
			wait.Until(b.t, "the connections are deleted", func() error { return b.expectFlows(detached, false) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inModes(t, func(t *testing.T, mode func(*Config)) {
				t.Parallel()
				b := newBed(t, mode).ensure()
				detached, other := b.attachWithFlows("172.16.0.2"), b.attachWithFlows("172.16.0.3")
				if err := b.n.Detach(t.Context(), detached.spec.Owner); err != nil {
					t.Fatal(err)
				}
				after(b, detached, other)
				b.mustHaveFlows(detached, false)
				b.mustHaveFlows(other, true)
			})
		})
	}
}

// TestStaleFlowsAfterLoss checks an address whose namespace has died and taken the link along, so that Detach finds nothing.
func TestStaleFlowsAfterLoss(t *testing.T) {
	t.Parallel()
	need.Programs(t, "conntrack")
	inModes(t, func(t *testing.T, mode func(*Config)) {
		b := newBed(t, mode).ensure()
		b.run()
		c := b.attachWithFlows("172.16.0.2")
		c.kill()
		if err := c.ns.Close(); err != nil {
			t.Fatal(err)
		}
		wait.Until(t, "the link disappears", func() error { return b.lostOnly(c.spec.Owner) })
		if err := b.n.Detach(t.Context(), c.spec.Owner); err != nil {
			t.Fatal(err)
		}
		b.n.MarkStale(c.spec.Addr)
		b.n.FlushIfStale(c.spec.Addr)
		b.mustHaveFlows(c, false)
	})
}

// TestStaleFlowsSparesEndpoint checks that a flush leaves an attached address alone. A journal that was restored from an
// older copy can have such an address as released.
func TestStaleFlowsSparesEndpoint(t *testing.T) {
	t.Parallel()
	need.Programs(t, "conntrack")
	b := newBed(t).ensure()
	c := b.attachWithFlows("172.16.0.2")
	b.n.MarkStale(c.spec.Addr)
	b.n.FlushIfStale(c.spec.Addr)
	b.mustHaveFlows(c, true)
}

// attachWithFlows attaches a container that has tracked connections.
func (b *bed) attachWithFlows(addr string) *container {
	b.t.Helper()
	c := b.attach(addr)
	mustPing(b.t, c, "192.0.2.254")
	c.run("bash", "-c", "echo x > /dev/udp/192.0.2.254/9")
	b.mustHaveFlows(c, true)
	return c
}

func (b *bed) mustHaveFlows(c *container, want bool) {
	b.t.Helper()
	if err := b.expectFlows(c, want); err != nil {
		b.t.Fatal(err)
	}
}

// expectFlows returns an error unless the host tracks a connection of the container exactly if want is true.
func (b *bed) expectFlows(c *container, want bool) error {
	out, err := b.host.Output("conntrack", "-L")
	if err != nil {
		return err
	}
	if has := strings.Contains(out, "src="+c.spec.Addr.String()+" "); has != want {
		return fmt.Errorf("%s has connections: %t, want %t\n%s", c.spec.Addr, has, want, out)
	}
	return nil
}
