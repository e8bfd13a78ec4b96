package netsetup

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/noderules"
	"stellar.io/stellar/internal/linux/nsx"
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
	// uplinks then still forward, so keep the rules that limit their forwarding to containers. An uplink's entry
	// is obsolete if its forwarding is off, whether because of a reboot or a manual change.
	var opened []nlx.Link
	var opened6 ipv6Transit
	if opened6.all, err = openedAllIPv6(netns.NsHandle(namespace)); err != nil {
		return err
	}
	for _, l := range links {
		if slices.Contains(installed.Opened.IPv4, l.Name) && l.IPv4[nlx.ConfForwarding] != 0 {
			opened = append(opened, l)
		}
		if slices.Contains(installed.Opened.IPv6, l.Name) && (opened6.all || l.IPv6.ForceForwarding) {
			opened6.opened = append(opened6.opened, l)
		}
	}
	return noderules.Discard(namespace, describeOpened(opened, opened6))
}

// openedAllIPv6 reports whether Stellar has enabled IPv6 forwarding on all interfaces of a namespace.
func openedAllIPv6(ns netns.NsHandle) (opened bool, err error) {
	read := func() error {
		value, err := readSysctl(sysctlConf6("all", "forwarding"))
		if errors.Is(err, os.ErrNotExist) { // The kernel has no IPv6.
			return nil
		}
		opened = value == strconv.Itoa(allOpened)
		return err
	}
	if ns.IsOpen() {
		err = nsx.Do(ns, read)
	} else {
		err = read()
	}
	return opened, err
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
