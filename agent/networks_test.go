package agent

import (
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/internal/enginestate/nerdctlstate"
	"stellar.io/stellar/ipam"
)

// someNetworks are those that a test changes while the agent works.
type someNetworks struct {
	oneNetwork
	names    atomic.Pointer[[]string]
	denied   string // a containerd namespace that may use default alone
	gone     atomic.Bool
	internal atomic.Bool // whether the network vault is internal
}

func (n *someNetworks) Names() []string { return *n.names.Load() }
func (n *someNetworks) Admits(network, namespace string) bool {
	return network == ipam.DefaultNetwork || namespace != n.denied
}
func (n *someNetworks) Gone(netip.Addr) bool         { return n.gone.Load() }
func (n *someNetworks) Internal(network string) bool { return network == "vault" && n.internal.Load() }

// TestNetworkComesAndGoes: a container that asks for a network that is not there gets it when
// it is, and loses it with it, whether or not it runs; its containerd namespace must be let in.
func TestNetworkComesAndGoes(t *testing.T) {
	t.Parallel()
	withAgent(t, func(b *bed) {
		nets := &someNetworks{denied: "other"}
		nets.names.Store(&[]string{ipam.DefaultNetwork})
		b.a.cfg.Networks = nets
		b.k.mayDetach = nil
		staging := map[string]string{labels.Network: "staging"}
		x := b.c.create(key("web"), staging)
		b.c.task(x)
		b.wait(time.Second)
		if e := b.want(x, StateRejected); !strings.Contains(e.Reason, `"staging" does not exist`) {
			t.Errorf("without the network: %+v", e)
		}
		names := []string{ipam.DefaultNetwork, "staging"}
		nets.names.Store(&names)
		b.a.NetworksChanged()
		b.wait(time.Second)
		b.want(x, StateAttached)

		foreign := key("web")
		foreign.Namespace = "other"
		y := b.c.create(foreign, staging)
		b.c.task(y)
		b.wait(time.Second)
		if e := b.want(y, StateRejected); !strings.Contains(e.Reason, "may not use network staging") {
			t.Errorf("of another namespace: %+v", e)
		}

		names = slices.Clone(names[:1])
		nets.names.Store(&names)
		nets.gone.Store(true)
		b.a.NetworksChanged()
		b.wait(time.Second)
		b.want(x, StateRejected)
		b.wantLinks(0)
		b.wantLeases(0)
	})
}

func TestInternalNetworkExcludesDefaultBridge(t *testing.T) {
	t.Parallel()
	withAgent(t, func(b *bed) {
		nets := &someNetworks{}
		nets.names.Store(&[]string{ipam.DefaultNetwork, "vault"})
		b.networks = nets
		b.restart()
		on := func(networks, engineNetworks string) map[string]string {
			return map[string]string{labels.Network: networks, nerdctlstate.Networks: engineNetworks}
		}
		const bridge = `["bridge"]`
		early := b.running("early", on("vault", bridge))
		address := b.want(early, StateAttached).Address

		nets.internal.Store(true)
		b.a.NetworksChanged()
		b.restart()
		if e := b.want(early, StateAttached); e.Address != address || !e.NamesKnown || e.RejectCode != "internal" {
			t.Errorf("a running container must keep its endpoint, and be reported: %+v", e)
		}

		if e := b.want(b.running("late", on("vault", bridge)), StateRejected); !strings.Contains(e.Reason, "--network none") {
			t.Errorf("the reason lacks the fix: %s", e.Reason)
		}
		b.want(b.running("alone", on("vault", nerdctlstate.NoNetwork)), StateAttached)
		b.want(b.running("chosen", on("vault", `["front"]`)), StateAttached)
		b.want(b.running("both", on("vault,default", bridge)), StateAttached)
	})
}
