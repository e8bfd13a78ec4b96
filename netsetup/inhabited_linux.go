package netsetup

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/ipam"
)

// CloseNS releases the namespace's descriptor and keeps the process's: the
// namespace may then die with its processes, and Exited and WaitExit go on
// working. ID is afterwards the identity of before.
func (ns *Namespace) CloseNS() error {
	if ns.file == nil {
		return nil
	}
	err := ns.file.Close()
	ns.file = nil
	return err
}

// loopbackIndex is the index of lo in every namespace.
const loopbackIndex = 1

// Inhabited reports whether any process lives in the namespace that the owner's
// endpoint leads to. A namespace without processes may still exist, held by a
// mount or a descriptor. No endpoint: false.
func (n *Network) Inhabited(ctx context.Context, owner ipam.Owner) (bool, error) {
	if err := n.load(ctx); err != nil {
		return false, err
	}
	ep, ok := n.table.get(owner)
	if !ok {
		return false, nil
	}
	c, err := n.conn()
	if err != nil {
		return false, err
	}
	defer n.release(c)
	l, ok, err := ownLink(c, ep.HostIndex, owner)
	if err != nil {
		return false, fmt.Errorf("find processes in the namespace of %s: %w", owner, err)
	}
	if !ok || l.NetNsID == nlx.NoNSID { // without an id, the container's end is in the host's own namespace
		return false, nil
	}
	// The kernel refuses to look into a namespace that it is destroying. That is the usual case, and saves a scan of /proc.
	if _, err := c.LinkIn(l.NetNsID, loopbackIndex); errors.Is(err, unix.EINVAL) {
		return false, nil
	}
	for id := range c.InhabitedNamespaces(&err) {
		if id == l.NetNsID {
			return true, nil
		}
	}
	return false, err
}

// EndpointsIn returns the endpoints that lead to the namespace, whoever owns them.
// It lists the host's links: it is for the rare cases, not for every attach.
func (n *Network) EndpointsIn(ctx context.Context, ns *Namespace) (all []Endpoint, err error) {
	err = n.links.withNetNsID(ctx, ns, func(c *nlx.Conn, id int) error {
		links, err := c.LinkList()
		for _, l := range links {
			if ep, ok := endpointOf(l); ok && l.NetNsID == id {
				all = append(all, ep.Endpoint)
			}
		}
		return err
	})
	return all, err
}

// LeadsTo reports whether the owner's endpoint is in the namespace. It lists nothing.
func (n *Network) LeadsTo(ctx context.Context, owner ipam.Owner, ns *Namespace) (leads bool, err error) {
	ep, ok := n.table.get(owner)
	if !ok {
		return false, nil
	}
	err = n.links.withNetNsID(ctx, ns, func(c *nlx.Conn, id int) error {
		l, own, err := ownLink(c, ep.HostIndex, owner)
		leads = own && l.NetNsID == id
		return err
	})
	return leads, err
}

// withNetNsID calls fn with the id by which the host knows a namespace, if it has one. Without
// an id, no link of the host leads there.
func (ls *endpointLinks) withNetNsID(ctx context.Context, ns *Namespace, fn func(c *nlx.Conn, id int) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	c, err := ls.conn()
	if err != nil {
		return err
	}
	defer ls.release(c)
	id, err := c.GetNetNsIdByFd(int(ns.file.Fd()))
	if err != nil {
		return fmt.Errorf("get id of namespace %s: %w", ns.id, err)
	}
	if id == nlx.NoNSID {
		return nil
	}
	return fn(c, id)
}
