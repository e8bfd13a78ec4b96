package node

import (
	"context"
	"errors"
	"net/netip"

	"golang.org/x/sync/errgroup"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/internal/names"
	"stellar.io/stellar/internal/resolvconf"
	"stellar.io/stellar/ipam"
)

// resolver says who answers the names of a network's containers, and which domains they search.
// Where names are switched off there are no servers, and containers keep their resolv.conf and hosts.
func (p *parts) resolver(network string) (servers []netip.Addr, search []string) {
	if p.names.Load() == nil {
		return nil, nil
	}
	return []netip.Addr{p.gateway()}, names.Search(network)
}

const hostResolvConf = "/etc/resolv.conf"

// hostSearch returns the domains that this host searches.
func hostSearch() []string {
	conf, _ := resolvconf.Read(hostResolvConf) // a host without one searches none
	return conf.Search
}

// hostDomains returns every domain that this host's resolv.conf names.
func hostDomains() []string {
	conf, _ := resolvconf.Read(hostResolvConf) // a missing file names none
	return conf.Domains
}

// nameFiles are resolvconf's as the agent uses them.
type nameFiles struct {
	*resolvconf.Mounter
	resolver resolvconf.Resolver
}

// nameFiles returns what mounts resolv.conf and hosts, nil where nobody answers names.
func (n *Node) nameFiles(ctx context.Context, g *errgroup.Group, resolver resolvconf.Resolver) agent.NameFiles {
	if servers, _ := resolver(ipam.DefaultNetwork); len(servers) == 0 {
		return nil
	}
	m := resolvconf.New()
	g.Go(func() error {
		if err := m.Run(ctx); err != nil {
			n.log.Warn("containers keep their own resolv.conf and hosts", "err", err)
		}
		return nil
	})
	return nameFiles{m, resolver}
}

// Mount implements agent.NameFiles.
func (f nameFiles) Mount(ctx context.Context, n agent.Named) (done bool, err error) {
	c := resolvconf.Container{
		PID: n.PID, Exited: n.Exited, Addr: n.Addr, Create: !n.UserRoot,
		ResolvConf: resolvconf.File{Keep: n.OwnResolver, Cover: n.ClientResolvConf},
		Hosts:      resolvconf.File{Cover: n.ClientHosts},
	}
	c.Servers, c.Search = f.resolver(n.Network)
	if len(c.Search) > 0 && len(n.Names) > 0 {
		c.Names = append(c.Names, n.Names[0]+"."+c.Search[0])
	}
	c.Names = append(c.Names, n.Names...)
	c.Search = append(c.Search, hostSearch()...)
	err = f.Mounter.Mount(ctx, c)
	return !errors.Is(err, resolvconf.ErrNotYet), err
}
