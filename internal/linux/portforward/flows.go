package portforward

import (
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/nlx"
)

// Stale reports whether a conntrack entry contradicts s. Such an entry must be deleted, because the kernel keeps
// applying the NAT decision that it made for the first packet. isOwn reports whether an address belongs to the host.
func (s Spec) Stale(f nlx.Flow, transit netip.Addr, isOwn func(netip.Addr) bool) bool {
	if s.Exit.stale(f, transit) {
		return true
	}
	var d Destination
	if f.Dst.Addr() == transit {
		if i := slices.IndexFunc(s.Targets, func(t Target) bool { return t.covers(f) }); i >= 0 {
			d = s.Targets[i].Destination
		}
	} else if i := slices.IndexFunc(s.Listeners, func(l Listener) bool { return l.covers(f) }); i >= 0 {
		d = s.Listeners[i].Destination
	}
	if !f.HasLabel(publish.ListenerLabel) && !f.HasLabel(publish.TargetLabel) { // A UDP flow may have begun before the port was added.
		untranslatedUDP := f.Protocol == unix.IPPROTO_UDP && f.ReplySrc == f.Dst
		if !d.Addr.IsValid() || !untranslatedUDP {
			return false
		}
		return f.Dst.Addr() == transit || isOwn(f.Dst.Addr())
	}
	first := netip.AddrPortFrom(f.ReplySrc.Addr(), f.ReplySrc.Port()-(f.Dst.Port()-d.Ports.HostPort))
	staysWithReplica := f.Protocol == unix.IPPROTO_TCP && slices.Contains(d.Others, first)
	return first != netip.AddrPortFrom(d.Addr, d.Ports.Container) && !staysWithReplica
}

func (d Destination) covers(f nlx.Flow) bool {
	r, port := d.Ports, int(f.Dst.Port())
	inRange := port >= int(r.HostPort) && port < int(r.HostPort)+r.Count
	atAddress := !r.Host.IsValid() || r.Host == f.Dst.Addr()
	return f.Protocol == r.Protocol && inRange && atAddress
}
