package netsetup

import (
	"errors"
	"net"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
)

// Programs often bind the first address of their container. In a connected network that must remain Docker's address,
// although Stellar's interface may be created first. So Stellar's interface gets an index that sorts last:
//   - Newer kernels list interfaces by index. Docker's interface may keep an index from the host, which grows with each
//     container start.
//   - Older kernels list interfaces by the low byte of the index.
//
// The kernel does not count on from a chosen index, so interfaces that Docker adds later also come first.
const (
	firstConnectedIndex = 1<<24 | 0xff
	connectedIndexStep  = 0x100
)

// addVeth sends the request that creates the pair. The error is unix.EEXIST if a name or an index is taken.
func (a *attachment) addVeth(want linkState) error {
	if a.spec.Connected {
		return a.addConnectedVeth(want)
	}
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.HardwareAddr, attrs.MTU, attrs.Group = a.name, want.mac, want.mtu, linkGroup
	attrs.NumTxQueues, attrs.NumRxQueues = 1, 1 // the default is one per CPU; without XDP a veth uses one
	veth := netlink.NewVeth(attrs)
	veth.PeerName, veth.PeerHardwareAddr, veth.PeerNamespace = a.spec.Ifname, a.spec.MAC, netlink.NsFd(a.spec.NS.file.Fd())
	return a.host.LinkAdd(veth)
}

// addConnectedVeth creates the pair from inside the container. In a request from the host, the kernel would ignore the
// index of the container's end unless the host's end had a chosen index too.
func (a *attachment) addConnectedVeth(want linkState) error {
	links, err := a.guest.LinkList()
	if err != nil {
		return err
	}
	index := firstConnectedIndex
	for slices.ContainsFunc(links, func(l nlx.Link) bool { return l.Index == index }) {
		index += connectedIndexStep
	}
	guestEnd := nlx.VethEnd{Name: a.spec.Ifname, MAC: a.spec.MAC, MTU: want.mtu}
	hostEnd := nlx.VethEnd{Name: a.name, MAC: want.mac, MTU: want.mtu, Group: linkGroup}
	err = a.guest.VethAddAt(index, guestEnd, hostEnd, int(a.links.ns.Fd()))
	if errors.Is(err, unix.EBUSY) {
		return unix.EEXIST
	}
	return err
}

// loadVeth has the kernel load the veth module, which takes a slow machine seconds. The driver
// refuses the request for its MAC address, so nothing is created; that error is returned.
func loadVeth(c *nlx.Conn) error {
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.HardwareAddr = hostPrefix+"%d", make(net.HardwareAddr, 6)
	return c.LinkAdd(netlink.NewVeth(attrs))
}
