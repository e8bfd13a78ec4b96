package netsetup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/ipam"
)

// List returns the endpoints that the kernel has in the host namespace, in the
// order of their addresses, whichever process attached them. What this process
// attached comes with MAC and NSID. The list is complete or an error.
func (n *Network) List(ctx context.Context) ([]Endpoint, error) {
	links, err := n.links.scan(ctx)
	if err != nil {
		return nil, fmt.Errorf("list endpoints: %w", err)
	}
	all := append(slices.DeleteFunc(n.table.endpoints(links), isProbe), dockerEndpoints(links)...)
	slices.SortStableFunc(all, func(a, b Endpoint) int { return a.Addr.Compare(b.Addr) })
	return all, nil
}

// ProbeNamespace is the Namespace in the owners of the temporary endpoints that send probes. They have
// no lease and end with their process, so List and Look leave them out.
const ProbeNamespace = "stellar-connectivity-test"

func isProbe(e Endpoint) bool {
	return e.Owner.Kind == ipam.OwnerCNI && e.Owner.Namespace == ProbeNamespace
}

// scan lists the host's links and adds unknown endpoints to the table, except locked ones. It removes
// nothing: a notification or repairAll does.
func (ls *endpointLinks) scan(ctx context.Context) (links []nlx.Link, err error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	err = ls.withConn(func(c *nlx.Conn) (err error) {
		if links, err = c.LinkList(); err == nil {
			ls.table.merge(links)
		}
		return err
	})
	return links, err
}

// existingLinks returns the links with the given indexes, without those that are gone.
func existingLinks(c *nlx.Conn, indexes []int) (links []nlx.Link, err error) {
	for _, index := range indexes {
		if l, err := c.LinkByIndex(index); err == nil {
			links = append(links, l)
		} else if !errors.Is(err, unix.ENODEV) {
			return nil, err
		}
	}
	return links, nil
}

// ownLink returns the link with an index if it is the owner's host end. The alias decides, for
// indexes are given out again.
func ownLink(c *nlx.Conn, index int, owner ipam.Owner) (l nlx.Link, ok bool, err error) {
	if l, err = c.LinkByIndex(index); err != nil {
		return l, false, ignoreErrno(err, unix.ENODEV)
	}
	m, ours := parseAlias(l.Alias)
	return l, ours && m.owner == owner, nil
}

// endpointOf reads an endpoint from its host link; ok is false for other links.
func endpointOf(l nlx.Link) (endpoint, bool) {
	m, ours := parseAlias(l.Alias)
	if !ours || l.Kind != "veth" {
		return endpoint{}, false
	}
	return endpoint{
		Endpoint: Endpoint{
			Owner: m.owner, Node: m.node, Addr: m.addr, Ifname: m.owner.Interface,
			HostIfname: l.Name, HostIndex: l.Index, Up: l.Up(), Apart: m.named, Routed: m.routed || m.named,
		},
		alias: l.Alias, mtu: l.MTU, downs: l.CarrierDowns,
	}, true
}

// Inspect reports what a container's namespace holds. The caller closes ns.
func (n *Network) Inspect(ctx context.Context, ns *Namespace) (NSInfo, error) {
	info, err := inspect(ctx, ns)
	if err != nil {
		return NSInfo{}, fmt.Errorf("inspect namespace %s: %w", ns.id, err)
	}
	return info, nil
}

func inspect(ctx context.Context, ns *Namespace) (info NSInfo, err error) {
	if err := ctx.Err(); err != nil {
		return NSInfo{}, err
	}
	c, err := nlx.Dial(netns.NsHandle(ns.file.Fd()), unix.NETLINK_ROUTE)
	if err != nil {
		return NSInfo{}, err
	}
	defer c.Close()
	links, err := c.LinkList()
	if err != nil {
		return NSInfo{}, err
	}
	addrs, err := c.Addrs()
	if err != nil {
		return NSInfo{}, err
	}
	routes, err := c.Routes()
	if err != nil {
		return NSInfo{}, err
	}
	names := make(map[int]string, len(links))
	for _, l := range links {
		names[l.Index] = l.Name
		if l.Index == loIndex {
			continue
		}
		f := Interface{Name: l.Name, MAC: l.HardwareAddr, Up: l.Up()}
		for _, a := range addrs {
			if a.Index == l.Index {
				f.Addrs = append(f.Addrs, a.Prefix)
				f.Ours = f.Ours || l.HardwareAddr.String() == MACFor(a.Prefix.Addr()).String()
			}
		}
		info.Interfaces = append(info.Interfaces, f)
	}
	for _, r := range routes {
		if r.Default() && !info.DefaultRoute {
			info.DefaultRoute, info.DefaultRouteOurs = true, r.Protocol == protocol
			info.DefaultVia = names[r.Index]
		}
	}
	return info, nil
}
