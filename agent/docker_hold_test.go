package agent

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/ipam"
)

// armedHold records whether a container has been armed.
type armedHold struct {
	fixedHold
	armed atomic.Bool
}

func (h *armedHold) Arm(events.Key, time.Duration) { h.armed.Store(true) }

// The lookup of a plain Docker network waits for the kernel's RTNL lock, which dockerd takes while it starts the container.
// A container that is in a managed network too must be armed by then, or its program could start before its exit applies.
func TestManagedContainerIsArmedBeforeLookups(t *testing.T) {
	t.Parallel()
	for second, want := range map[string]bool{"mesh": true, "other": false} {
		synctest.Test(t, func(t *testing.T) {
			b, hold, networks := newBed(t, "10.0.0.0/24"), &armedHold{}, &someNetworks{}
			networks.names.Store(&[]string{ipam.DefaultNetwork})
			b.hold, b.networks, b.kernel = hold, managedNetworks{networks}, &dockerKernel{fakeKernel: b.k, delay: time.Second}
			b.start()
			b.list()
			docker := dockerstate.Container{ID: "app", Networks: []string{"a-proxy", second}}
			b.c.create(events.Key{Namespace: dockerstate.Namespace, ID: docker.ID}, nil, func(x *fakeContainer) { x.Docker, x.CNI = &docker, true })
			b.wait(100 * time.Millisecond)
			if got := hold.armed.Load(); got != want {
				t.Errorf("in the networks a-proxy and %s: armed is %t, want %t", second, got, want)
			}
			b.wait(time.Minute)
			b.halt()
		})
	}
}
