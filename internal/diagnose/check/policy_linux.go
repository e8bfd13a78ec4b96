package check

import (
	"errors"
	"fmt"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/tcfilter"
)

// TrafficFilter is a tc filter on one direction of an interface.
type TrafficFilter struct {
	Kind     string // bpf, u32, flower, …
	Ingress  bool
	Priority uint16
	Handle   uint32
}

// traffic collects other programs' tc filters on the containers' host interfaces. Only Stellar should configure those
// interfaces.
func (c *collector) traffic() error {
	c.f.Traffic = map[string][]TrafficFilter{}
	for _, e := range c.f.Endpoints {
		found, err := foreignFilters(c.conn, e.HostIndex)
		if err != nil {
			return fmt.Errorf("list tc filters of %s: %w", e.HostIfname, err)
		}
		if len(found) > 0 {
			c.f.Traffic[e.HostIfname] = found
		}
	}
	return nil
}

// foreignFilters returns the filters on a link's clsact or ingress qdisc, except for Stellar's own. It returns nothing
// if the link no longer exists.
func foreignFilters(c *nlx.Conn, index int) (found []TrafficFilter, err error) {
	for _, parent := range []uint32{netlink.HANDLE_MIN_INGRESS, netlink.HANDLE_MIN_EGRESS} {
		filters, err := c.Filters(index, parent)
		if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENODEV) {
			continue
		}
		if err != nil {
			return nil, err
		}
		for _, f := range filters {
			if !tcfilter.IsOwn(f.Priority, f.Program) && !tcfilter.IsFastPath(f.Priority, f.Name) {
				found = append(found, TrafficFilter{f.Kind, parent == netlink.HANDLE_MIN_INGRESS, f.Priority, f.Handle})
			}
		}
	}
	return found, nil
}

func (c *collector) ipsec() (err error) {
	c.f.Blocks, c.f.Allows, err = ipsecPolicies(netns.None())
	return err
}

// ipsecPolicies returns the IPv4 IPsec policies that block packets, and the policies that allow all protocols. Both
// lists are empty on a kernel without IPsec.
func ipsecPolicies(ns netns.NsHandle) (blocks, allows []firewall.XfrmPolicy, err error) {
	c, err := nlx.Dial(ns, unix.NETLINK_XFRM)
	if errors.Is(err, unix.EPROTONOSUPPORT) {
		return nil, nil, nil
	}
	if err != nil {
		return nil, nil, err
	}
	defer c.Close()
	policies, err := nlx.Dump(func() ([]netlink.XfrmPolicy, error) { return c.XfrmPolicyList(netlink.FAMILY_V4) })
	if err != nil {
		return nil, nil, fmt.Errorf("list IPsec policies: %w", err)
	}
	directions := map[netlink.Dir]string{netlink.XFRM_DIR_IN: "in", netlink.XFRM_DIR_OUT: "out", netlink.XFRM_DIR_FWD: "fwd"}
	for _, p := range policies {
		policy := firewall.XfrmPolicy{Src: nlx.Prefix(p.Src), Dst: nlx.Prefix(p.Dst), Direction: directions[p.Dir], Priority: p.Priority}
		switch {
		case policy.Direction == "":
		case p.Action == netlink.XFRM_POLICY_BLOCK:
			blocks = append(blocks, policy)
		case p.Proto == 0:
			allows = append(allows, policy)
		}
	}
	return blocks, allows, nil
}
