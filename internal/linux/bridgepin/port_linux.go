package bridgepin

import (
	"errors"
	"fmt"
	"slices"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
)

// withPorts lists the container-facing bridge ports in the given network namespace, and passes them to the callback.
func withPorts(namespace int, use func(*nlx.Conn, []nlx.Link) error) error {
	conn, err := nlx.Dial(netns.NsHandle(namespace), unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer conn.Close()
	links, err := conn.LinkList()
	if err != nil {
		return fmt.Errorf("list bridge ports: %w", err)
	}
	return use(conn, slices.DeleteFunc(links, func(l nlx.Link) bool { return l.MasterIndex == 0 || l.NetNsID == nlx.NoNSID }))
}

// Observe lists the IPv4 addresses of the containers on the host's bridges. Each returned Pin pairs an address with its
// container's bridge port.
func (c *Clients) Observe() (pins []Pin, err error) {
	err = withPorts(c.namespace, func(conn *nlx.Conn, ports []nlx.Link) error {
		for _, port := range ports {
			addrs, err := conn.AddrsIn(port.NetNsID, port.ParentIndex, unix.AF_INET)
			hasStopped := errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENODEV)
			// In LXC, the host's own uplink can be a bridge port, and its peer belongs to another user namespace.
			isForeign := errors.Is(err, unix.EACCES)
			if err != nil && !hasStopped && !isForeign {
				return fmt.Errorf("bridge port %s: %w", port.Name, err)
			}
			for _, addr := range addrs {
				pins = append(pins, Pin{Addr: addr, Port: port.Name})
			}
		}
		return nil
	})
	return pins, err
}
