package netsetup

import (
	"context"
	"errors"
	"fmt"

	"stellar.io/stellar/internal/linux/nlx"
)

// Cleanup removes everything of ours from the host namespace: endpoints of
// whatever node identity, the bridge, the fast path, the exception in iptables, the forwarding
// that we switched on, the nftables tables. It also removes Stellar's tables, routing rules and
// routes from the running containers. It goes on past failures and may be
// repeated. Containers lose their network. It needs no subnet; Run must not run.
func (n *Network) Cleanup(ctx context.Context) error {
	n.filters.rules.Stop() // The rules stay as they are until cleanForwarding deletes them.
	n.fast.block(&n.fast.blocked.from, nil)
	containersErr := n.cleanContainers(ctx)
	err := errors.Join(containersErr, n.fast.cleanup(), n.docker.cleanup(), n.links.cleanup(ctx), n.ports.publisher().Remove(), n.ports.forgetMoved(ctx),
		n.shared(ctx, n.cleanForwarding), n.iptables.apply(ctx, true))
	n.modeChecked.Store(false)
	n.loaded.Store(false)
	if err != nil {
		return fmt.Errorf("clean up host network: %w", err)
	}
	return nil
}

// cleanup deletes the host ends in one go, then the bridge.
func (ls *endpointLinks) cleanup(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	c, err := ls.conn()
	if err != nil {
		return err
	}
	defer ls.release(c)
	links, err := c.LinkList()
	if err != nil {
		return err
	}
	var veths, bridges []int
	for _, l := range links {
		_, marked := parseAlias(l.Alias)
		switch {
		case l.Kind == "veth" && (marked || incomplete(l)):
			veths = append(veths, l.Index)
		case l.Kind == "bridge" && l.Name == ls.cfg.Bridge && l.Group == linkGroup:
			bridges = append(bridges, l.Index)
		}
	}
	var errs []error
	if len(veths) > 0 {
		errs = append(errs, ls.deleteLinks(veths)...)
	}
	for _, index := range bridges {
		if err := deleteLink(c, index); err != nil {
			errs = append(errs, fmt.Errorf("delete bridge %s: %w", ls.cfg.Bridge, err))
		}
	}
	errs = append(errs, removeRouted(c))
	ls.node.reset()
	ls.table.reset()
	return errors.Join(errs...)
}

// incomplete reports whether l is a host end whose process died before it wrote the alias.
func incomplete(l nlx.Link) bool {
	return l.Kind == "veth" && l.Group == linkGroup && l.Alias == ""
}

// cleanForwarding switches off what we switched on, and then deletes the tables,
// so that nothing forwards unguarded in between. syncMu is held.
func (n *Network) cleanForwarding(c *nlx.Conn) error {
	if err := errors.Join(n.ipv6.cleanup(c), n.forwarding.closeOpened(c)); err != nil {
		return err
	}
	if err := n.filters.remove(); err != nil {
		return err
	}
	n.forwarding.state = forwardingState{}
	n.ensured.Store(false)
	return n.forwarding.ports.forgetStale()
}
