package netsetup

import (
	"errors"
	"fmt"
	"slices"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/portforward"
	"stellar.io/stellar/internal/linux/rules"
	"stellar.io/stellar/internal/linux/uplinks"
	"stellar.io/stellar/netsetup/ports"
)

// DiscardSavedTables deletes our nftables tables from a namespace (-1: the calling thread's) that
// no agent has set up since it booted. They come from a saved ruleset then, and may be weeks old.
// A Network does this by itself before it reads or writes a table.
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
		return err // nil: routed mode is set up
	}
	k := rules.New(namespace)
	defer k.Close()
	// If somebody has deleted the bridge, this table may still restrict an interface that forwards.
	filter := k.Section(tablesName, nil, rules.INet)
	opened, err := stillOpened(filter, links)
	if err == nil && len(opened) == 0 {
		err = filter.Remove()
	}
	for _, name := range []string{tablesName, isolationName, ingressName, dockerName, dnsPortName, sourcesName, blockedName, ports.TableName, portforward.TableName, uplinks.ReplyTable} {
		err = errors.Join(err, k.Section(name, nil, rules.IPv4, rules.IPv6, rules.ARP, rules.Bridge).Remove())
	}
	return err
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

// stillOpened returns the interfaces in openedSet that forward, sorted. One that does not is listed
// only because the set comes from a saved ruleset, or somebody has switched forwarding off.
func stillOpened(filter *rules.Section, links []nlx.Link) (names []string, err error) {
	have, err := filter.Elements()
	for _, l := range links {
		if _, listed := have[openedSet][string(rules.Name(l.Name))]; listed && l.IPv4[nlx.ConfForwarding] != 0 {
			names = append(names, l.Name)
		}
	}
	slices.Sort(names)
	return names, err
}
