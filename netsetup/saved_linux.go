package netsetup

import (
	"errors"
	"fmt"
	"slices"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/noderules"
)

// DiscardSavedTables deletes Stellar's nftables tables if no agent has set up the network namespace since boot. Such
// tables come from a saved ruleset, and may be weeks old. A Network calls this function itself before it reads or
// writes a table.
//
// The namespace argument is a file descriptor, or -1 for the calling thread's namespace.
func DiscardSavedTables(namespace int) error {
	if err := discardSavedTables(namespace); err != nil {
		return fmt.Errorf("discard saved nftables tables: %w", err)
	}
	return nil
}

func discardSavedTables(namespace int) error {
	c, err := nlx.Dial(netns.NsHandle(namespace), unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer c.Close()
	links, err := c.LinkList()
	if err != nil || slices.ContainsFunc(links, func(l nlx.Link) bool { return l.Group == linkGroup }) {
		return err
	}
	if _, err := c.AddrMark(loIndex, RoutedGateway); !errors.Is(err, unix.EADDRNOTAVAIL) {
		return err // A nil error means that an agent has set up routed mode.
	}
	installed, err := noderules.ReadInstalled(namespace, noderules.Host{})
	if err != nil {
		return err
	}
	// The tables may be current after all: if somebody has deleted the bridge, the host only looks freshly booted. Its
	// uplinks then still forward, so keep the rules that limit their forwarding to containers. An uplink's IPv4 entry
	// is obsolete if its forwarding is off, whether because of a reboot or a manual change.
	var opened []nlx.Link
	var opened6 ipv6Transit
	for _, l := range links {
		if slices.Contains(installed.Opened.IPv4, l.Name) && l.IPv4[nlx.ConfForwarding] != 0 {
			opened = append(opened, l)
		}
		if slices.Contains(installed.Opened.IPv6, l.Name) {
			opened6.opened = append(opened6.opened, l)
		}
	}
	return noderules.Discard(namespace, describeOpened(opened, opened6))
}

// discardSavedOnce calls DiscardSavedTables until it has succeeded.
func (fs *filters) discardSavedOnce() error {
	fs.savedMu.Lock()
	defer fs.savedMu.Unlock()
	if fs.savedChecked {
		return nil
	}
	err := DiscardSavedTables(int(fs.hostNS()))
	fs.savedChecked = err == nil
	return err
}
