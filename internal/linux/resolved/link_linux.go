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

// Stellar's link for systemd-resolved is a veth, because containers need that driver anyway and a kernel may lack the
// dummy driver. The link carries no packets, because the DNS server's address is local.
const (
	// LinkName is the name of the link on which Stellar registers its DNS server.
	LinkName = "stellar-dns"
	peerName = LinkName + "-p"

	linkAlias = "Stellar's entry in systemd-resolved"
	linkGroup = 147 // marks Stellar's links, so that they are not treated as uplinks
)

// findLink returns the link named LinkName, or the zero value if it is missing or is not a veth.
func findLink(c *nlx.Conn) (nlx.Link, error) {
	l, err := c.LinkByName(LinkName)
	if errors.Is(err, unix.ENODEV) || err == nil && l.Kind != "veth" {
		return nlx.Link{}, nil
	}
	return l, err
}

// linkIndex returns the index of the link named LinkName, or 0 if it does not exist.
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
	// Set the alias first, because a veth in Stellar's group without an alias is treated as an incomplete container
	// endpoint.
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

// setAddress makes the DNS server's address the link's only address. This is needed because systemd-resolved binds its
// queries to the link, and can then reach only that link's local addresses.
//
// The address has site scope, the narrowest that systemd-resolved accepts, so that the kernel does not use it as a
// source on other links.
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

// Remove deletes the link, which also removes the registration. It is idempotent, and works even if systemd-resolved is
// not running.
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
