package check

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/diagnose/host"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/nsx"
	"stellar.io/stellar/netsetup"
)

// insides looks into the containers. One that has ended meanwhile is left out.
func (c *collector) insides(ctx context.Context) error {
	settled := false
	for _, in := range c.g.Containers {
		way := c.f.elsewhere()
		if !c.f.Subnet.Contains(in.Address) {
			way = neighbourOf(in.Address) // of another network
		}
		there, err := in.look(way)
		if there && !settled && in.missedTarget()+in.strayReplies() != "" { // the agent may be following a new grant
			settled = chans.Sleep(ctx, settle)
			there, err = in.look(way)
		}
		switch {
		case hasEnded(err):
		case err != nil:
			return fmt.Errorf("%s: %w", in.Who, err)
		case there:
			c.f.Insides = append(c.f.Insides, in)
		}
	}
	return nil
}

// neighbourOf returns an adjacent address that is neither the first nor the last of a's subnet.
func neighbourOf(a netip.Addr) netip.Addr {
	if a.As4()[3]%2 == 0 {
		return a.Prev()
	}
	return a.Next()
}

// look fills in what the container's namespace holds, and how it sends to way; there is
// false where the process has another namespace now.
func (in *Inside) look(way netip.Addr) (there bool, err error) {
	return in.enter(func(ns netns.NsHandle, conn *nlx.Conn) (there bool, err error) {
		s, err := host.Open(int(ns), unix.AF_INET)
		if err != nil {
			return false, err
		}
		s.Close()
		in.Snapshot = *s
		if in.Own, there = in.Link(in.Ifname); !there {
			return false, nil
		}
		if in.DockerResolver {
			has, _ := netsetup.HasDockerResolver(ns) // false on a kernel that cannot have them
			in.LacksResolver = !has
		}
		return true, errors.Join(in.inspectConnected(ns), in.lookupRoutes(conn, way))
	})
}

// enter calls look with the container's namespace and a socket in it, unless the process has
// another namespace now.
func (in *Inside) enter(look func(netns.NsHandle, *nlx.Conn) (bool, error)) (there bool, err error) {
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
	return look(netns.NsHandle(ns.Fd()), conn)
}

// hasEnded reports whether an error of enter means that the container is gone.
func hasEnded(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ESRCH) || errors.Is(err, unix.ENODEV)
}

func (in *Inside) lookupRoutes(conn *nlx.Conn, way netip.Addr) (err error) {
	lookup := func(q nlx.Query) (answer nlx.Lookup) {
		if err == nil {
			answer, err = conn.LookupRoute(q)
		}
		return answer
	}
	if way.IsValid() {
		in.Way = new(lookup(nlx.Query{Dst: way}))
	}
	if len(in.Siblings) > 0 || !in.Out {
		in.Reply = new(lookup(nlx.Query{Dst: outsider[publish.Anyone], Src: in.Address}))
	}
	for i, t := range in.Targets {
		in.Targets[i].Way = lookup(nlx.Query{Dst: t.Addr})
	}
	return err
}
