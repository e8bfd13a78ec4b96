package fastpath

import (
	"errors"
	"fmt"

	"github.com/cilium/ebpf"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/tcfilter"
)

// ProgramID is the kernel's id of a loaded program.
type ProgramID uint32

// filter is a loaded BPF program that can be attached as a tc filter.
type filter struct {
	fd int
	id ProgramID
}

func (f *filter) init(p *ebpf.Program) error {
	info, err := p.Info()
	if err != nil {
		return fmt.Errorf("inspect %s: %w", p, err)
	}
	id, _ := info.ID() // all supported kernels report it
	f.fd, f.id = p.FD(), ProgramID(id)
	return nil
}

func filterAttrs(index int) netlink.FilterAttrs {
	return netlink.FilterAttrs{LinkIndex: index, Handle: 1, Parent: netlink.HANDLE_MIN_INGRESS, Priority: tcfilter.FastPathPriority, Protocol: unix.ETH_P_ALL}
}

// attach adds the filter to a link, or atomically replaces an earlier program. The last argument is the ID of the
// link's current program, or 0 if there is none.
func (f filter) attach(c *nlx.Conn, index int, has ProgramID) error {
	if has == f.id {
		return nil
	}
	bpf := &netlink.BpfFilter{FilterAttrs: filterAttrs(index), Fd: f.fd, Name: tcfilter.FastPathName, DirectAction: true}
	if has != 0 {
		return nlx.Sequence(nlx.Request{Op: "replace tc filter", Send: func() error { return c.FilterReplace(bpf) }})
	}
	// Add instead of replacing, because an existing filter with this priority belongs to other software.
	return nlx.Sequence(c.AddClsact(index), nlx.Request{Op: "add tc filter", Send: func() error { return c.FilterAdd(bpf) }})
}

// AttachEndpoint attaches the BPF program that handles a container's outgoing packets. index identifies the host end of
// the container's veth. currentID identifies the program that is already on that link, as returned by Attached.
// Attaching is faster while the link is down.
func (d *Datapath) AttachEndpoint(c *nlx.Conn, index int, currentID ProgramID) error {
	return d.container.attach(c, index, currentID)
}

// AttachDockerPort attaches the BPF program for Docker containers to the bridge port with the given interface index.
func (d *Datapath) AttachDockerPort(c *nlx.Conn, index int) error {
	has, err := programAt(c, index)
	if err != nil {
		return err
	}
	return d.docker.attach(c, index, has)
}

// AttachUplink attaches the uplink program to an Ethernet interface, using tcx if available and a tc filter otherwise.
// It reports whether the interface had no fast path program before.
func (d *Datapath) AttachUplink(c *nlx.Conn, index int) (added bool, err error) {
	has, err := programAt(c, index)
	if err != nil {
		return false, err
	}
	hook := queryTCX(c, index, ebpf.AttachTCXIngress)
	if !hook.available {
		return has == 0, d.uplink.attach(c, index, has)
	}
	if hook.own != d.uplink.id {
		err = attachTCX(c, index, d.objects.FromUplink, hook.own)
	}
	return hook.own == 0, err
}

// programAt returns the program ID of a link's fast path filter, or 0 if there is none.
func programAt(c *nlx.Conn, index int) (ProgramID, error) {
	filters, err := c.Filters(index, netlink.HANDLE_MIN_INGRESS)
	if err != nil {
		return 0, fmt.Errorf("list tc filters of link %d: %w", index, err)
	}
	for _, f := range filters {
		if tcfilter.IsFastPath(f.Priority, f.Name) {
			return ProgramID(f.ProgramID), nil
		}
	}
	return 0, nil
}

// Attached returns the IDs of all attached fast path programs, keyed by link index. It includes programs that other
// processes have attached.
func Attached(c *nlx.Conn) (map[int]ProgramID, error) {
	links, err := c.IngressLinks()
	if err != nil {
		return nil, fmt.Errorf("list qdiscs: %w", err)
	}
	found := map[int]ProgramID{}
	for _, index := range links {
		id, err := programAt(c, index)
		if err != nil {
			return nil, err
		}
		if id != 0 {
			found[index] = id
		}
	}
	return found, attachedByTCX(c, found)
}

// Detach removes the fast path program from a link. The index should come from Attached. Detach reports whether the
// program was attached as a tc filter, rather than with tcx. It does not remove the filter's qdisc.
func Detach(c *nlx.Conn, index int) (wasFilter bool, err error) {
	if id := queryTCX(c, index, ebpf.AttachTCXIngress).own; id != 0 {
		if err := detachTCX(c, index, id); err != nil {
			return false, err
		}
	}
	if has, err := programAt(c, index); err != nil || has == 0 {
		return false, err
	}
	return true, deleteFilter(c, index)
}

func deleteFilter(c *nlx.Conn, index int) error {
	err := c.FilterDel(&netlink.BpfFilter{FilterAttrs: filterAttrs(index), Fd: -1})
	if err != nil && !errors.Is(err, unix.ENODEV) && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("delete tc filter of link %d: %w", index, err)
	}
	return nil
}
