package trace

import (
	"context"
	"errors"
	"net/netip"
	"sync"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/diagnose/host"
	"stellar.io/stellar/routes"
)

// Collect takes the snapshots of the host and of the container, and sends ARP requests for the next hop.
// The caller must call f.Close, also after an error.
func Collect(ctx context.Context, f *Facts) (err error) {
	family := unix.AF_INET
	if f.IPv6 {
		family = unix.AF_INET6
	}
	if f.Host, err = host.Open(-1, family); err != nil {
		return err
	}
	nextHop, uplink := f.nextHopAddr(), f.Uplink()
	usesARP := nextHop.Is4() && uplink.Running() && len(uplink.HardwareAddr) > 0
	var reading sync.WaitGroup
	reading.Go(func() { f.readContainer(ctx, family) })
	if usesARP {
		reading.Go(func() { f.askNextHop(ctx, uplink.Name, nextHop) })
	}
	// What cannot be read of the filters is a warning of their hops, so that the other hops are still shown.
	_ = f.Host.ReadFilters(ctx)
	reading.Wait()
	err = f.readPeerRoute()
	if usesARP { // The answers may have changed the neighbour entry.
		err = errors.Join(err, f.Host.Refresh())
	}
	return err
}

func (f *Facts) readContainer(ctx context.Context, family int) {
	if f.NS < 0 {
		return
	}
	var err error
	if f.Container, err = host.Open(f.NS, family); err != nil {
		f.ContainerErr = err.Error()
		return
	}
	if !IsExternal(f.Local) { // An external service's rules are Stellar's own, and have a hop of their own.
		_ = f.Container.ReadFilters(ctx)
	}
	if f.MAC == "" { // Docker has chosen it.
		f.MAC = f.ContainerLink().HardwareAddr.String()
	}
}

// readPeerRoute fills in PeerRoute, unless the main table has the right route.
func (f *Facts) readPeerRoute() error {
	if !f.PeerSubnet.IsValid() || f.leadsToPeer(f.Host.MainRoute(f.Remote.Address)) {
		return nil
	}
	var all []routes.Status
	var err error
	if f.IPv6 {
		all, err = routes.LookIPv6(-1, f.Wants)
	} else {
		all, _, err = routes.Look(-1, f.Wants)
	}
	for _, r := range all {
		if r.Destination == f.PeerSubnet && r.State != routes.Stray {
			f.PeerRoute = r
		}
	}
	return err
}

// askNextHop fills in Answers and Asked. Of the host's snapshot, it reads only the links and addresses.
func (f *Facts) askNextHop(ctx context.Context, uplink string, addr netip.Addr) {
	subnets := map[netip.Addr]netip.Prefix{f.NextHop: f.PeerSubnet}
	answers, err := WhoHas(ctx, f.Host, uplink, f.HostIP, []netip.Addr{addr}, subnets)
	f.Answers, f.Asked = answers[addr], err == nil // Without a request, only the neighbour entry counts.
}

// Close releases the snapshots. It returns an error if the kernel has not answered a route lookup.
func (f *Facts) Close() (err error) {
	for _, s := range []*host.Snapshot{f.Host, f.Container} {
		if s != nil {
			err = errors.Join(err, s.LookupErr())
			s.Close()
		}
	}
	return err
}
