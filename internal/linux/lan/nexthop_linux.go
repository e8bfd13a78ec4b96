package lan

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
)

// recentlyConfirmed is the age, in the kernel's hundredths of a second, up to which a neighbour entry needs no probe.
const recentlyConfirmed = 200

// ProbeNextHop makes the kernel send an ARP request to the next hop towards an IPv4 address now. The kernel would send
// the same request within a minute. The request also tells the next hop this host's MAC address.
//
// ProbeNextHop does nothing if the neighbour entry is missing, static or was confirmed in the last two seconds. It does
// not wait for the answer, and traffic continues meanwhile.
func ProbeNextHop(addr netip.Addr) error {
	if !addr.Is4() {
		return nil
	}
	host, err := nlx.Dial(netns.None(), unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer host.Close()
	route, err := host.LookupNextHop(addr)
	if err := errors.Join(err, route.Err); err != nil {
		return fmt.Errorf("route to %s: %w", addr, err)
	}
	hop := cmp.Or(route.Via, addr)
	entry, err := host.NeighGet(route.Index, hop)
	if errors.Is(err, unix.ENOENT) {
		return nil
	}
	if err != nil {
		return err
	}
	learnedByARP := entry.State&(unix.NUD_REACHABLE|unix.NUD_STALE|unix.NUD_DELAY) != 0 && entry.Flags == 0 && entry.FlagsExt == 0
	if !learnedByARP || entry.Confirmed <= recentlyConfirmed {
		return nil
	}
	entry.State = unix.NUD_PROBE
	if err := host.NeighSet(entry); err != nil {
		return fmt.Errorf("probe neighbour %s: %w", hop, err)
	}
	return nil
}
