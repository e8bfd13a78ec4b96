package netsetup

import (
	"slices"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/ula"
	"stellar.io/stellar/internal/linux/nlx"
)

// stray reports whether a connection is one of this node's containers out of the cluster's
// network that keeps the container's own address, which nobody out there can answer. The
// kernel translates the first packet of a connection or none: one that began while somebody
// reloaded the firewall would stay like that for as long as it sends. TCP that was answered
// works, by a way of somebody's own.
//
// The destination counts as masquerading sees it, after DNAT. Connections to the host or its
// published ports do not leave, and deleting one would lose the reply that is under way.
func stray(f nlx.Flow, networks *networkList, prefix ula.Prefix, host []nlx.Addr) bool {
	from, to := f.Src.Addr(), f.ReplySrc.Addr()
	if !networks.isLocal(unmapped(prefix, from)) || f.ReplyDst != from || f.TCPState > nl.TCP_CONNTRACK_SYN_SENT {
		return false
	}
	toHost := slices.ContainsFunc(host, func(a nlx.Addr) bool { return a.Prefix.Addr() == to })
	return !toHost && !networks.of(unmapped(prefix, to)).Prefix.IsValid()
}

// forgetStrays deletes them, so that their next packets are translated.
func (fs *filters) forgetStrays() error {
	if !fs.cfg.Masquerade || fs.table.len() == 0 {
		return nil
	}
	route, err := fs.conn()
	if err != nil {
		return err
	}
	host, err := route.FamilyAddrs(unix.AF_UNSPEC)
	fs.release(route)
	if err != nil {
		return err
	}
	c, err := nlx.Dial(fs.hostNS(), unix.NETLINK_NETFILTER)
	if err != nil {
		return err
	}
	defer c.Close()
	prefix := fs.v6.rulesPrefix()
	if prefix.IsValid() {
		c.IncludeIPv6()
	}
	deleted, err := c.DeleteFlowsIf(func(f nlx.Flow) bool { return stray(f, fs.networks.Load(), prefix, host) })
	if deleted > 0 {
		fs.log.Info("flushed connections that started before masquerading was set up", "count", deleted)
	}
	return err
}
