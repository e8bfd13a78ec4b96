package netsetup

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
)

// endings are the ways in which an endpoint ends. In neither of them is the lease released.
var endings = map[string]func(b *bed, c *container){
	"detached": func(b *bed, c *container) {
		if err := b.n.Detach(b.t.Context(), c.spec.Owner); err != nil {
			b.t.Fatal(err)
		}
	},
	"lost with its namespace": func(b *bed, c *container) {
		c.kill()
		if err := c.ns.Close(); err != nil {
			b.t.Fatal(err)
		}
		wait.Until(b.t, "the link disappears", func() error {
			return errors.Join(b.n.links.repairAll(b.t.Context()), b.lostOnly(c.spec.Owner))
		})
	},
}

// TestStaleFlows checks each event after which an ended endpoint must have no connections, and that other containers
// keep theirs.
func TestStaleFlows(t *testing.T) {
	t.Parallel()
	need.Programs(t, "conntrack")
	events := map[string]func(b *bed, ended, other *container){
		"another owner takes the address": func(b *bed, ended, _ *container) {
			next := b.container(ended.spec.Addr.String())
			next.spec.Owner = owner("next")
			if _, _, err := b.n.Attach(b.t.Context(), next.spec); err != nil {
				b.t.Fatal(err)
			}
		},
		"another address takes the port": func(b *bed, _, other *container) { b.publish(other, udp(51820, 51820)) },
		"Run flushes": func(b *bed, ended, _ *container) {
			b.run()
			wait.Until(b.t, "the connections are deleted", func() error { return b.expectFlows(ended, false) })
		},
	}
	for ending, end := range endings {
		for event, happen := range events {
			t.Run(ending+"/"+event, func(t *testing.T) {
				t.Parallel()
				inModes(t, func(t *testing.T, mode func(*Config)) {
					t.Parallel()
					b := newBed(t, mode).ensure()
					ended, other := b.attachWithFlows("172.16.0.2"), b.attachWithFlows("172.16.0.3")
					b.publish(ended, udp(51820, 51820))
					end(b, ended)
					b.publish(ended)
					happen(b, ended, other)
					b.mustHaveFlows(ended, false)
					b.mustHaveFlows(other, true)
				})
			})
		}
	}
}

// TestStartWithoutFlush checks that a start reads no conntrack table unless it takes over another owner's address or port.
func TestStartWithoutFlush(t *testing.T) {
	t.Parallel()
	need.Programs(t, "conntrack")
	b := newBed(t).ensure()
	ended := b.attachWithFlows("172.16.0.2")
	b.publish(ended, udp(51820, 51820))
	b.publish(ended)
	endings["detached"](b, ended)

	b.publish(b.attach("172.16.0.3"), tcp(51820, 80), udp(51821, 80))
	b.mustHaveFlows(ended, true)

	b.publish(b.attach("172.16.0.2"), udp(51820, 51820)) // The same owner starts again.
	b.run()()
	b.mustHaveFlows(ended, true)
}

// TestStaleFlowsSparesEndpoint checks that a flush leaves an attached address alone. A journal that was restored from an
// older copy can have such an address as released.
func TestStaleFlowsSparesEndpoint(t *testing.T) {
	t.Parallel()
	need.Programs(t, "conntrack")
	b := newBed(t).ensure()
	c := b.attachWithFlows("172.16.0.2")
	b.n.MarkStale(owner("earlier"), c.spec.Addr)
	b.run()()
	b.mustHaveFlows(c, true)
}

// publish makes these ports the only ones that lead to the container.
func (b *bed) publish(c *container, ports ...publish.Port) {
	b.t.Helper()
	if err := b.n.Publish(b.t.Context(), c.spec.Owner, c.spec.Addr, ports); err != nil {
		b.t.Fatal(err)
	}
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
