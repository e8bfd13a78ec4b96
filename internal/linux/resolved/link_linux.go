package resolved

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
)

// The link is one end of a veth pair: containers need that driver anyway, while a kernel may lack
// dummy. It carries no packets, because the server's address is local.
const (
	// LinkName is the link that resolved has the setting for.
	LinkName = "stellar-dns"
	peerName = LinkName + "-p"

	linkAlias = "Stellar's entry in systemd-resolved"
	linkGroup = 147 // marks Stellar's links, which are no uplinks
)

// findLink returns the link; the zero one if it does not exist or is of another kind.
func findLink(c *nlx.Conn) (nlx.Link, error) {
	l, err := c.LinkByName(LinkName)
	if errors.Is(err, unix.ENODEV) || err == nil && l.Kind != "veth" {
		return nlx.Link{}, nil
	}
	return l, err
}

// linkIndex returns the index of the link, 0 without one.
func linkIndex() (int, error) {
	c, err := nlx.Dial(netns.None(), unix.NETLINK_ROUTE)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	l, err := findLink(c)
	return l.Index, err
}

// ensureLink creates or repairs the link, and returns its index.
func ensureLink(server netip.Addr) (int, error) {
	c, err := nlx.Dial(netns.None(), unix.NETLINK_ROUTE)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	l, err := findLink(c)
	if err == nil && l.Index == 0 {
		attrs := netlink.NewLinkAttrs()
		attrs.Name = LinkName
		veth := netlink.NewVeth(attrs)
		veth.PeerName = peerName
		if err = c.LinkAdd(veth); err == nil {
			l, err = c.LinkByName(LinkName)
		}
	}
	if err != nil {
		return 0, fmt.Errorf("create link %s: %w", LinkName, err)
	}
	if err = configureLink(c, l); err == nil {
		err = setAddress(c, l.Index, server)
	}
	if err != nil {
		return 0, fmt.Errorf("configure link %s: %w", LinkName, err)
	}
	return l.Index, nil
}

func configureLink(c *nlx.Conn, l nlx.Link) error {
	if l.Running() && l.Alias == linkAlias && l.Group == linkGroup {
		return nil
	}
	link := nlx.ByIndex(l.Index)
	// The alias comes first: a veth of the group without one counts as a half-made endpoint.
	requests := []nlx.Request{
		{Op: "set alias", Send: func() error { return c.LinkSetAlias(link, linkAlias) }},
		{Op: "set group", Send: func() error { return c.LinkSetGroup(link, linkGroup) }},
	}
	for _, end := range []netlink.Link{link, nlx.ByIndex(l.ParentIndex)} {
		requests = append(requests,
			nlx.Request{Op: "disable IPv6 link-local address", Ignore: unix.EAFNOSUPPORT, Send: func() error {
				return c.LinkSetIP6AddrGenMode(end, nl.IN6_ADDR_GEN_MODE_NONE)
			}},
			nlx.Request{Op: "set up", Send: func() error { return c.LinkSetUp(end) }})
	}
	return nlx.Sequence(requests...)
}

// setAddress makes server the link's only address: resolved binds its queries to the link, and the
// kernel then finds only the local addresses of that link. Site scope is the narrowest that resolved
// accepts, and keeps the kernel from choosing the address as a source for other links.
func setAddress(c *nlx.Conn, index int, server netip.Addr) error {
	addrs, err := c.Addrs()
	if err != nil {
		return err
	}
	link, want, present := nlx.ByIndex(index), netip.PrefixFrom(server, server.BitLen()), false
	for _, a := range addrs {
		switch {
		case a.Index != index:
		case a.Prefix == want:
			present = true
		default:
			if err := c.AddrDel(link, &netlink.Addr{IPNet: nlx.IPNet(a.Prefix)}); err != nil {
				return fmt.Errorf("delete address %s: %w", a.Prefix, err)
			}
		}
	}
	if present {
		return nil
	}
	if err := c.AddrAdd(link, &netlink.Addr{IPNet: nlx.IPNet(want), Scope: unix.RT_SCOPE_SITE}); err != nil {
		return fmt.Errorf("add address %s: %w", want, err)
	}
	return nil
}

// Remove deletes the link, and with it the registration. It is idempotent, and needs no resolved.
func Remove() error {
	c, err := nlx.Dial(netns.None(), unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer c.Close()
	l, err := findLink(c)
	if err == nil && l.Index != 0 {
		err = c.LinkDel(nlx.ByIndex(l.Index))
	}
	if err != nil && !errors.Is(err, unix.ENODEV) {
		return fmt.Errorf("delete link %s: %w", LinkName, err)
	}
	return nil
}
