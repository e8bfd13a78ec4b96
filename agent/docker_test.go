package agent

import (
	"context"
	"maps"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/ipam"
)

// dockerKernel is a fakeKernel that maps every Docker network to Stellar's default network.
type dockerKernel struct {
	*fakeKernel
	disturbed atomic.Bool
	noBridges atomic.Bool   // dockerd has not started since the boot
	delay     time.Duration // how long a lookup of a Docker network takes
}

func (k *dockerKernel) DockerNetwork(context.Context, string) (string, error) {
	time.Sleep(k.delay)
	if k.noBridges.Load() {
		return "", nil
	}
	return ipam.DefaultNetwork, nil
}

func (k *dockerKernel) DockerAttached(o ipam.Owner, addr netip.Addr, pid int) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	l, p := k.links[o], k.procs[pid]
	if k.disturbed.Load() || l == nil || p == nil {
		return false
	}
	return l.Addr == addr && l.ns == p.ns
}

// TestListingSkipsUnchangedDocker checks that, after a listing of all containers, the agent inspects a Docker container
// again only if the container may have changed.
func TestListingSkipsUnchangedDocker(t *testing.T) {
	t.Parallel()
	bridged := dockerstate.Container{Revision: 7, Networks: []string{"mesh"}}
	labelled := dockerstate.Container{Revision: 7, Labels: networked}
	refused := dockerstate.Container{Revision: 7, Labels: with(labels.IP, "none of ours")}
	for _, tt := range []struct {
		name                                    string
		docker                                  dockerstate.Container
		revision                                uint64
		unattached, disturbed, noFiles, inspect bool
	}{
		{name: "unchanged on a bridge", docker: bridged, revision: 7},
		{name: "unchanged with a label", docker: labelled, revision: 7},
		{name: "Docker's files have changed", docker: labelled, revision: 8, inspect: true},
		{name: "no revision is known", docker: dockerstate.Container{Labels: networked}, inspect: true},
		{name: "it asks for nothing", docker: dockerstate.Container{Revision: 7}, revision: 8, unattached: true},
		{name: "its label is refused", docker: refused, revision: 7, unattached: true, inspect: true},
		{name: "its link or route has changed", docker: bridged, revision: 7, disturbed: true, inspect: true},
		{name: "the DNS server has not answered", docker: bridged, revision: 7, noFiles: true, inspect: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := newBed(t, bedSubnet)
				k := &dockerKernel{fakeKernel: b.k}
				b.kernel = k
				b.c.change = func(c *events.Container) { c.Docker, c.Labels = &tt.docker, maps.Clone(tt.docker.Labels) }
				b.start()
				defer b.halt()
				b.list()
				x := b.running("web", nil)
				if !tt.unattached {
					b.want(x, StateAttached)
				}
				k.disturbed.Store(tt.disturbed)
				if tt.noFiles {
					b.a.container(subject{Key: x.Key}).shared.resolvConf.State = ResolvConfFailed
				}
				before, listing := b.c.looked(x.Key), b.c.list()
				listing.DockerRevision = tt.revision
				b.a.Synced(listing)
				b.wait(time.Second)
				if got := b.c.looked(x.Key) > before; got != tt.inspect {
					t.Errorf("inspected: %t, want %t", got, tt.inspect)
				}
			})
		})
	}
}

// TestDecliningValues starts a container on a Docker network that belongs to the network default.
func TestDecliningValues(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]int{"false": 0, "none": 0, "no": 0, "0": 0, "NO": 0, "False": 0, " false ": 0, "off": 2} {
		synctest.Test(t, func(t *testing.T) {
			b := newBed(t, bedSubnet)
			b.kernel = &dockerKernel{fakeKernel: b.k}
			d := dockerstate.Container{Networks: []string{"mesh"}, Labels: map[string]string{labels.Network: value}}
			b.c.change = func(c *events.Container) { c.Docker, c.Labels = &d, maps.Clone(d.Labels) }
			nets := &someNetworks{}
			nets.names.Store(&[]string{ipam.DefaultNetwork, "off"})
			b.networks = nets
			b.start()
			defer b.halt()
			b.list()
			b.running("web", nil)
			b.wait(time.Second)
			if got := b.a.Endpoints(); len(got) != want {
				t.Errorf("%q gives %d endpoints, want %d", value, len(got), want)
			}
		})
	}
}
