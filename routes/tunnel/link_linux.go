package tunnel

import (
	"errors"
	"fmt"
	"net/netip"
	"os"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"stellar.io/stellar/internal/linux/nlx"
)

// sysctls are the settings of the tunnel device. The reverse path filter is loose, because replies may arrive on
// another interface while a path changes. ICMP redirects are disabled, because they are useless in a tunnel.
var sysctls = []nlx.Setting{
	{Number: nlx.ConfRPFilter, Value: 2}, {Number: nlx.ConfSendRedirects, Value: 0}, {Number: nlx.ConfAcceptRedirects, Value: 0},
}

// ensure creates or repairs the device. It reports whether the device is new since the last call. A new device is
// recognised by its interface index, so it also counts if another program has recreated it.
func (d *Device) ensure() (created bool, err error) {
	c, err := nlx.Dial(netns.None(), unix.NETLINK_ROUTE)
	if err != nil {
		return false, err
	}
	defer c.Close()
	l, err := c.LinkByName(d.cfg.Name)
	if errors.Is(err, unix.ENODEV) {
		if err = createLink(c, d.cfg.Name); err == nil {
			l, err = c.LinkByName(d.cfg.Name)
		}
	}
	if err != nil {
		d.setIndex(0)
		return false, err
	}
	if err := d.setKey(); err != nil {
		return false, err
	}
	if err := d.configureLink(c, l); err != nil {
		return false, fmt.Errorf("configure %s: %w", d.cfg.Name, err)
	}
	return d.setIndex(l.Index), nil
}

func createLink(c *nlx.Conn, name string) error {
	attrs := netlink.NewLinkAttrs()
	attrs.Name = name
	err := c.LinkAdd(&netlink.Wireguard{LinkAttrs: attrs})
	if errors.Is(err, unix.EOPNOTSUPP) {
		return ErrUnsupported
	}
	if err != nil {
		return fmt.Errorf("create WireGuard link %s: %w", name, err)
	}
	return nil
}

// setKey gives the device the configured private key and listening port, unless it already has both.
func (d *Device) setKey() error {
	dev, err := d.wg.Device(d.cfg.Name)
	if errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("interface %s is not a WireGuard device: delete it, or set another tunnel.interface in the configuration", d.cfg.Name)
	}
	if err != nil {
		return err
	}
	key, port := wgtypes.Key(d.cfg.Private), int(d.cfg.Port)
	if dev.PrivateKey == key && dev.ListenPort == port {
		return nil
	}
	err = d.wg.ConfigureDevice(d.cfg.Name, wgtypes.Config{PrivateKey: &key, ListenPort: &port})
	if errors.Is(err, unix.EADDRINUSE) {
		return fmt.Errorf("UDP port %d is %w: stop that program, or set another tunnel.port", port, ErrPortTaken)
	}
	return err
}

// configureLink corrects the MTU, sysctls, state and addresses of the device. It checks each setting separately, so
// that the next call finishes the work of an interrupted call.
func (d *Device) configureLink(c *nlx.Conn, l nlx.Link) error {
	link := nlx.ByIndex(l.Index)
	var requests []nlx.Request
	if l.MTU != d.cfg.mtu() {
		requests = append(requests, nlx.Request{Op: "set MTU", Send: func() error { return c.LinkSetMTU(link, d.cfg.mtu()) }})
	}
	if !l.IPv4.Has(sysctls) {
		requests = append(requests, nlx.Request{Op: "set sysctls", Send: func() error { return c.LinkSetIPv4Conf(l.Index, sysctls...) }})
	}
	if !l.Up() {
		requests = append(requests, nlx.Request{Op: "set up", Send: func() error { return c.LinkSetUp(link) }})
	}
	addrs, err := nlx.Dump(func() ([]netlink.Addr, error) { return c.AddrList(link, netlink.FAMILY_V4) })
	if err != nil {
		return fmt.Errorf("list addresses: %w", err)
	}
	own, present := netip.PrefixFrom(d.cfg.Address, d.cfg.Address.BitLen()), false
	for _, a := range addrs {
		if nlx.Prefix(a.IPNet) == own {
			present = true
			continue
		}
		requests = append(requests, nlx.Request{Op: "delete address " + a.IPNet.String(), Ignore: unix.EADDRNOTAVAIL, Send: func() error { return c.AddrDel(link, &a) }})
	}
	if !present {
		requests = append(requests, nlx.Request{Op: "add address " + own.String(), Ignore: unix.EEXIST, Send: func() error {
			return c.AddrAdd(link, &netlink.Addr{IPNet: nlx.IPNet(own)})
		}})
	}
	return nlx.Sequence(requests...)
}

func (d *Device) setIndex(index int) (changed bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	changed = d.index != index
	d.index = index
	return changed
}

// Remove deletes the named WireGuard device. It does nothing if the interface is missing or is not a WireGuard device.
func Remove(name string) error {
	c, err := nlx.Dial(netns.None(), unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer c.Close()
	l, err := c.LinkByName(name)
	if errors.Is(err, unix.ENODEV) || err == nil && l.Kind != "wireguard" {
		return nil
	}
	if err != nil {
		return err
	}
	if err := c.LinkDel(nlx.ByIndex(l.Index)); err != nil {
		return fmt.Errorf("delete link %s: %w", name, err)
	}
	return nil
}
