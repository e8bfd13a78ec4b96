package check

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/diagnose/host"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/nsx"
)

// insides looks into the containers. One that has ended meanwhile is left out.
func (c *collector) insides() error {
	for _, in := range c.g.Containers {
		way := c.f.elsewhere()
		if !c.f.Subnet.Contains(in.Address) {
			way = in.Address.Next() // of another network
		}
		there, err := in.look(way)
		switch {
		case errors.Is(err, fs.ErrNotExist), errors.Is(err, unix.ESRCH), errors.Is(err, unix.ENODEV):
		case err != nil:
			return fmt.Errorf("%s: %w", in.Who, err)
		case there:
			c.f.Insides = append(c.f.Insides, in)
		}
	}
	return nil
}

// look fills in what the container's namespace holds, and how it sends to way; there is
// false where the process has another namespace now.
func (in *Inside) look(way netip.Addr) (there bool, err error) {
	ns, err := os.Open(fmt.Sprintf("/proc/%d/ns/net", in.PID))
	if err != nil {
		return false, err
	}
	defer ns.Close()
	if id, err := nsx.IDOf(netns.NsHandle(ns.Fd())); err != nil || id.Ino != in.NetNS {
		return false, err
	}
	conn, err := nlx.Dial(netns.NsHandle(ns.Fd()), unix.NETLINK_ROUTE)
	if err != nil {
		return false, err
	}
	defer conn.Close()
	if in.Snapshot, err = host.Read(conn); err != nil {
		return false, err
	}
	if in.Own, there = in.Link(in.Ifname); !there || !way.IsValid() {
		return there, nil
	}
	answer, err := conn.LookupRoute(nlx.Query{Dst: way})
	in.Way = &answer
	return true, err
}
