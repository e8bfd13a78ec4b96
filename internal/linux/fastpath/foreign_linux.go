package fastpath

import (
	"errors"
	"fmt"
	"slices"

	"github.com/cilium/ebpf"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/tcfilter"
)

// classifyingQdiscs lists the qdiscs that may classify packets by netfilter's results, such as a mark, a class or a
// translated address.
var classifyingQdiscs = []string{"cake", "cbq", "drr", "ets", "hfsc", "htb", "prio", "qfq"}

// Qdiscs maps link indexes to their qdiscs, excluding the kernel's default qdiscs.
type Qdiscs map[int][]nlx.Qdisc

// ListQdiscs returns the qdiscs of all links.
func ListQdiscs(c *nlx.Conn) (Qdiscs, error) {
	all, err := c.Qdiscs()
	if err != nil {
		return nil, fmt.Errorf("list qdiscs: %w", err)
	}
	byLink := Qdiscs{}
	for _, q := range all {
		if q.Handle != 0 {
			byLink[q.Index] = append(byLink[q.Index], q)
		}
	}
	return byLink, nil
}

// Foreign checks whether the fast path would bypass or break another program's traffic control on a link. It returns a
// description of the affected qdisc, filter or tcx program, or "" if there is none.
//
// Most root qdiscs are allowed on an uplink, because fast path packets still pass through them. On a veth or a bridge,
// the packets skip the root qdisc.
func (all Qdiscs) Foreign(c *nlx.Conn, index int, uplink bool) (string, error) {
	for _, q := range all[index] {
		needsHostPath := !uplink || q.Parent == netlink.HANDLE_CLSACT || slices.Contains(classifyingQdiscs, q.Kind)
		if q.Kind != "clsact" && needsHostPath {
			return "qdisc " + q.Kind, nil
		}
	}
	for _, direction := range []ebpf.AttachType{ebpf.AttachTCXIngress, ebpf.AttachTCXEgress} {
		if id := queryTCX(c, index, direction).foreign; id != 0 {
			return fmt.Sprintf("tcx program %d", id), nil
		}
	}
	if !all.hasClsact(index) {
		return "", nil
	}
	filters, err := clsactFilters(c, index)
	for _, f := range filters {
		if !tcfilter.IsFastPath(f.Priority, f.Name) && !tcfilter.IsOwn(f.Priority, f.Program) {
			return fmt.Sprintf("tc filter %s of priority %d", f.Kind, f.Priority), nil
		}
	}
	return "", err
}

func (all Qdiscs) hasClsact(index int) bool {
	return slices.ContainsFunc(all[index], func(q nlx.Qdisc) bool { return q.Kind == "clsact" })
}

// clsactFilters lists the filters of both directions.
func clsactFilters(c *nlx.Conn, index int) ([]nlx.Filter, error) {
	in, errIn := c.Filters(index, netlink.HANDLE_MIN_INGRESS)
	out, errOut := c.Filters(index, netlink.HANDLE_MIN_EGRESS)
	if err := errors.Join(errIn, errOut); err != nil {
		return nil, fmt.Errorf("list tc filters of link %d: %w", index, err)
	}
	return append(in, out...), nil
}

// RemoveEmptyClsact deletes a link's clsact qdisc if it has no filters, because it would prevent other programs from
// adding an ingress qdisc.
func RemoveEmptyClsact(c *nlx.Conn, index int) error {
	all, err := ListQdiscs(c)
	if err != nil || !all.hasClsact(index) {
		return err
	}
	if filters, err := clsactFilters(c, index); err != nil || len(filters) > 0 {
		return err
	}
	err = c.QdiscDel(&netlink.Clsact{QdiscAttrs: netlink.QdiscAttrs{LinkIndex: index, Handle: netlink.MakeHandle(0xffff, 0), Parent: netlink.HANDLE_CLSACT}})
	if err != nil && !errors.Is(err, unix.ENODEV) && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("delete clsact qdisc of link %d: %w", index, err)
	}
	return nil
}
