package netsetup

import (
	"slices"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
)

// Look returns the endpoints that the kernel has in a namespace (-1: the calling
// thread's) without a Network, and changes nothing.
func Look(namespace int) ([]Endpoint, error) {
	c, err := nlx.Dial(netns.NsHandle(namespace), unix.NETLINK_ROUTE)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	links, err := c.LinkList()
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(new(table).endpoints(links), isProbe), nil
}
