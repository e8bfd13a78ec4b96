package trace

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/linux/nlx"
)

// asRouted turns the facts of a way into those of a node without a bridge.
func asRouted(f *Facts) {
	f.Routed, f.Switched, f.Gateway = true, false, addr("169.254.1.1")
	if f.Container == nil {
		return
	}
	h, c, own := onHost(f), inside(f), f.Local.Address.String()
	if _, exists := h.Link("stellar0"); exists {
		h.DelLink("stellar0")
	}
	h.AddRoute(own + "/32 dev " + f.HostIfname + " proto stellar")
	h.SetNeighbour(f.HostIfname, own, f.MAC, unix.NUD_PERMANENT)
	c.Tables = nil
	c.AddRoute("0.0.0.0/0 via 169.254.1.1 dev eth0")
	c.SetNeighbour("eth0", "169.254.1.1", h.Dev(f.HostIfname).HardwareAddr.String(), unix.NUD_PERMANENT)
}

// routedWay is the way from a container of a to one of b, both without a bridge.
func routedWay(change func(a, b *Facts)) func() api.Trace {
	return func() api.Trace {
		return across(func(a, b *Facts) {
			asRouted(a)
			asRouted(b)
			change(a, b)
		})
	}
}

// routedBeside is the way between two containers of a, without a bridge.
func routedBeside(change func(a, b *Facts)) func() api.Trace {
	return func() api.Trace {
		return switched(func(a, b *Facts) {
			asRouted(a)
			asRouted(b)
			change(a, b)
		})
	}
}

// TestRoutedWays draws the ways of nodes without a bridge, healthy.
func TestRoutedWays(t *testing.T) {
	t.Parallel()
	for name, tr := range map[string]api.Trace{
		"routed":        routedWay(func(*Facts, *Facts) {})(),
		"routed-beside": routedBeside(func(*Facts, *Facts) {})(),
		"routed-mixed":  across(func(_, b *Facts) { asRouted(b) }),
		"routed-host": ownHost(func(c, h *Facts) {
			asRouted(c)
			asRouted(h)
		}),
		"routed-out": wayOut(asRouted),
	} {
		if tr.Cause != nil || tr.Unjudged != "" {
			t.Errorf("%s: %+v %s", name, tr.Cause, tr.Unjudged)
		}
		if slices.ContainsFunc(tr.Hops, func(h api.TraceHop) bool {
			return strings.HasPrefix(h.What, "bridge") && (name != "routed-mixed" || h.Node != "a")
		}) {
			t.Errorf("%s: it goes over a bridge", name)
		}
		golden(t, name, draw(tr))
	}
}

// TestRoutedFaults: each kind of hop that is another one without a bridge, broken.
func TestRoutedFaults(t *testing.T) {
	t.Parallel()
	near := func(change func(*Facts)) func() api.Trace { return routedWay(func(a, _ *Facts) { change(a) }) }
	distant := func(change func(*Facts)) func() api.Trace { return routedWay(func(_, b *Facts) { change(b) }) }
	var out strings.Builder
	for _, f := range []struct {
		name, code string
		t          func() api.Trace
	}{
		{"default route replaced", cause.ContainerRoute, near(func(f *Facts) {
			inside(f).ReplaceRoute("0.0.0.0/0 via 169.254.7.7 dev eth0")
		})},
		{"container hardware address", cause.ContainerMAC, near(func(f *Facts) { inside(f).SetMAC("eth0", wrongMAC) })},
		{"gateway's neighbour wrong", cause.ContainerNeighbour, near(func(f *Facts) {
			inside(f).SetNeighbour("eth0", "169.254.1.1", wrongMAC, unix.NUD_PERMANENT)
		})},
		{"gateway's neighbour gone", cause.ContainerNeighbour, near(func(f *Facts) { inside(f).DelNeighbour("169.254.1.1") })},
		{"gateway's neighbour failed", cause.ContainerNeighbour, near(func(f *Facts) {
			inside(f).SetNeighbour("eth0", "169.254.1.1", wrongMAC, unix.NUD_FAILED)
		})},
		{"host end down", cause.HostLinkDown, near(func(f *Facts) {
			onHost(f).SetDown("vetha1")
			inside(f).LoseCarrier("eth0")
		})},
		{"host end on a bridge", cause.HostLinkBridge, near(func(f *Facts) {
			onHost(f).AddLink("br0", "bridge", wrongMAC)
			onHost(f).SetMaster("vetha1", "br0")
		})},
		{"forwarding", cause.Forwarding, near(func(f *Facts) {
			onHost(f).Dev("vetha1").IPv4[nlx.ConfForwarding] = 0
		})},
		{"host route gone", cause.HostRoute, distant(func(f *Facts) { onHost(f).DelRoute("172.16.4.2/32") })},
		{"host route gone on the way back", cause.HostRoute, near(func(f *Facts) { onHost(f).DelRoute("172.16.0.2/32") })},
		{"host route elsewhere", cause.HostRoute, distant(func(f *Facts) {
			onHost(f).AddLink("corp0", "device", "52:54:00:00:00:b9")
			onHost(f).ReplaceRoute("172.16.4.2/32 dev corp0")
		})},
		{"policy rule", cause.RouteRule, distant(func(f *Facts) {
			onHost(f).AddLink("corp0", "device", "52:54:00:00:00:b9")
			onHost(f).AddRoute("0.0.0.0/0 dev corp0 table 77")
			onHost(f).AddRuleFrom(100, "172.16.0.0/22", 77)
		})},
		{"neighbour by hand", cause.Neighbour, distant(func(f *Facts) {
			onHost(f).SetNeighbour("vethb1", "172.16.4.2", wrongMAC, unix.NUD_PERMANENT)
		})},
		{"neighbour gone", "", distant(func(f *Facts) { onHost(f).DelNeighbour("172.16.4.2") })},
		{"forward filter", cause.ForwardDrop, near(func(f *Facts) { f.Host.Filters.Append(dropping("ip", "forward")) })},
		{"beside: host route gone", cause.HostRoute, routedBeside(func(a, _ *Facts) { onHost(a).DelRoute("172.16.0.3/32") })},
		{"beside: forwarding", cause.Forwarding, routedBeside(func(a, _ *Facts) {
			onHost(a).Dev("vetha1").IPv4[nlx.ConfForwarding] = 0
		})},
		{"beside: forward filter", cause.ForwardDrop, routedBeside(func(a, _ *Facts) { a.Host.Filters.Append(dropping("ip", "forward")) })},
		{"beside: the other's host end down", cause.HostLinkDown, routedBeside(func(a, b *Facts) {
			onHost(a).SetDown("vetha2")
			inside(b).LoseCarrier("eth0")
		})},
		{"the address of the gateway on the host", "", near(func(f *Facts) {
			f.Host.Addrs = append(f.Host.Addrs, nlx.Addr{Index: 1, Prefix: block("169.254.1.1/16")})
		})},
	} {
		tr := f.t()
		got := ""
		if tr.Cause != nil {
			got = tr.Cause.Code
		}
		if got != f.code {
			t.Errorf("%s: cause %q, want %q\n%s", f.name, got, f.code, draw(tr))
		}
		tr.Hops = slices.DeleteFunc(tr.Hops, func(h api.TraceHop) bool { return h.State == api.TraceOK })
		fmt.Fprintf(&out, "== %s\n%s\n", f.name, draw(tr))
	}
	golden(t, "routed-faults", out.String())
}
