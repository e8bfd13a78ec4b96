package host

import (
	"errors"
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/tcfilter"
)

// TCFilter is another program's tc filter.
type TCFilter struct {
	nlx.Filter
	Side string // "ingress" or "egress"
	// MayDrop is true if the filter has the action "drop", or a program that chooses the action.
	MayDrop  bool
	DropsAll bool
}

func (s *Snapshot) readTC() error {
	links, err := s.socket.IngressLinks()
	if err != nil {
		return fmt.Errorf("list qdiscs: %w", err)
	}
	s.TC = map[string][]TCFilter{}
	for _, index := range links {
		dev := s.LinkName(index)
		ingress, ingressErr := s.foreignFilters(index, netlink.HANDLE_MIN_INGRESS, "ingress")
		egress, egressErr := s.foreignFilters(index, netlink.HANDLE_MIN_EGRESS, "egress")
		if err := errors.Join(ingressErr, egressErr); err != nil {
			return fmt.Errorf("list tc filters of %s: %w", dev, err)
		}
		s.TC[dev] = append(ingress, egress...)
	}
	return nil
}

// foreignFilters returns other programs' filters for the snapshot's family on one side of a link.
func (s *Snapshot) foreignFilters(index int, parent uint32, side string) (found []TCFilter, err error) {
	filters, err := s.socket.Filters(index, parent)
	for _, absent := range []error{unix.EINVAL, unix.EOPNOTSUPP, unix.ENOENT, unix.ENODEV} {
		if errors.Is(err, absent) {
			return nil, nil
		}
	}
	filters = slices.DeleteFunc(filters, func(f nlx.Filter) bool {
		return tcfilter.IsOwn(f.Priority, f.Program) || tcfilter.IsFastPath(f.Priority, f.Name)
	})
	if err != nil || len(filters) == 0 {
		return nil, err
	}
	// Only the library decodes actions. A filter that it cannot decode counts as one without the action "drop".
	decoded, _ := s.socket.FilterList(nlx.ByIndex(index), parent)
	for _, f := range filters {
		filter := TCFilter{Filter: f, Side: side, MayDrop: f.Program != nil || f.ProgramID != 0}
		i := slices.IndexFunc(decoded, func(d netlink.Filter) bool {
			return d.Attrs().Priority == f.Priority && d.Attrs().Handle == f.Handle
		})
		if i >= 0 && !s.carries(decoded[i].Attrs().Protocol) {
			continue
		}
		if isConstant := len(f.Program) == 1 && f.Program[0].Code == unix.BPF_RET|unix.BPF_K; isConstant {
			filter.DropsAll = f.Program[0].K == uint32(netlink.TC_ACT_SHOT)
			filter.MayDrop = filter.DropsAll
		} else if i >= 0 && hasDropAction(decoded[i]) {
			filter.MayDrop, filter.DropsAll = true, f.Kind == "matchall"
		}
		found = append(found, filter)
	}
	return found, nil
}

// carries reports whether the snapshot's family needs the frames of an Ethernet protocol.
func (s *Snapshot) carries(protocol uint16) bool {
	if s.Family == unix.AF_INET6 {
		return protocol == unix.ETH_P_ALL || protocol == unix.ETH_P_IPV6
	}
	return protocol == unix.ETH_P_ALL || protocol == unix.ETH_P_IP || protocol == unix.ETH_P_ARP
}

func hasDropAction(f netlink.Filter) bool {
	var actions []netlink.Action
	switch f := f.(type) {
	case *netlink.MatchAll:
		actions = f.Actions
	case *netlink.U32:
		actions = f.Actions
	case *netlink.Flower:
		actions = f.Actions
	case *netlink.FwFilter:
		actions = f.Actions
	}
	return slices.ContainsFunc(actions, func(a netlink.Action) bool { return a.Attrs().Action == netlink.TC_ACT_SHOT })
}

// XfrmPolicy is an IPsec policy.
type XfrmPolicy struct {
	firewall.XfrmPolicy
	// Blocks is false for a policy that allows packets. Such a policy may override one that blocks them.
	Blocks bool
	// Partial is true if the policy also selects by protocol, port or interface.
	Partial bool
}

var xfrmDirections = map[netlink.Dir]string{
	netlink.XFRM_DIR_IN: "in", netlink.XFRM_DIR_OUT: "out", netlink.XFRM_DIR_FWD: "fwd",
}

func (s *Snapshot) readXfrm() error {
	c, err := nlx.Dial(netns.NsHandle(s.ns), unix.NETLINK_XFRM)
	if errors.Is(err, unix.EPROTONOSUPPORT) { // The kernel has no IPsec.
		return nil
	}
	if err != nil {
		return err
	}
	defer c.Close()
	policies, err := nlx.Dump(func() ([]netlink.XfrmPolicy, error) { return c.XfrmPolicyList(s.Family) })
	if err != nil {
		return fmt.Errorf("list IPsec policies: %w", err)
	}
	s.Xfrm = nil
	for _, p := range policies {
		direction, ok := xfrmDirections[p.Dir]
		if !ok {
			continue // The policy belongs to one socket.
		}
		s.Xfrm = append(s.Xfrm, XfrmPolicy{
			Src: nlx.Prefix(p.Src), Dst: nlx.Prefix(p.Dst), Direction: direction, Priority: p.Priority,
			Blocks:  p.Action == netlink.XFRM_POLICY_BLOCK,
			Partial: p.Proto != 0 || p.SrcPort != 0 || p.DstPort != 0 || p.Ifindex != 0,
		})
	}
	return nil
}
