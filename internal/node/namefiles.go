package node

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/linux/hostaddr"
	"stellar.io/stellar/internal/linux/resolvconf"
	"stellar.io/stellar/internal/linux/uts"
	"stellar.io/stellar/internal/network/dns/feeder"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
)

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

// hostsNames returns the names for a container's own line of /etc/hosts. The first is what `hostname -f` prints. domain
// is the domain of the container's first network.
func hostsNames(n agent.Named, domain string) (names []string) {
	add := func(name string) {
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	switch {
	case strings.Contains(n.FullHostname, "."):
		add(n.FullHostname)
	case n.FullHostname != "" && domain != "":
		add(n.FullHostname + "." + domain)
	}
	if domain != "" && len(n.Names) > 0 {
		add(n.Names[0] + "." + domain)
	}
	for _, name := range n.Names {
		add(name)
	}
	return names
}

// nameFiles are resolvconf's as the agent uses them.
type nameFiles struct {
	*resolvconf.Mounter
	resolver resolvconf.Resolver
	offers   *feeder.Announcer
	relays   *feeder.RelayKeeper
	search   func() []string // the host's search domains
}

// nameFiles returns what mounts resolv.conf and hosts, nil where nobody answers names.
func (n *Node) nameFiles(ctx context.Context, g *errgroup.Group, p *parts) agent.NameFiles {
	if servers, _ := p.Resolver(ipam.DefaultNetwork); len(servers) == 0 {
		return nil
	}
	m := resolvconf.New()
	g.Go(func() error {
		if err := m.Run(ctx); err != nil {
			n.log.Warn("containers keep their own resolv.conf and hosts", "err", err)
		}
		return nil
	})
	hasAddress := len(hostaddr.Uplinks(n.LocalAddress().Addr())) > 0
	return nameFiles{m, p.Resolver, p.offers.Load(), p.relays, rememberSearch(n.opts.Config.DataDir, hasAddress, hostSearch, n.log)}
}

// Mount implements agent.NameFiles.
func (f nameFiles) Mount(ctx context.Context, n agent.Named) (agent.ResolvConf, error) {
	c := resolvconf.Container{
		PID: n.PID, Exited: n.Exited, Addr: n.Addr, Create: !n.UserRoot, Options: n.Options, ClientPeers: n.ClientPeers,
		ResolvConf: resolvconf.File{Keep: n.OwnResolver, Cover: n.ClientResolvConf},
		Hosts:      resolvconf.File{Keep: n.ForeignPeers, Cover: n.ClientHosts},
		OnSearch:   func(domains []string) { f.offers.SetSearch(n.Addr, domains) },
	}
	c.Servers, c.Search = f.resolver(n.Network)
	if len(c.Search) > 0 {
		c.Domain, c.Search = c.Search[0], c.Search[1:]
	}
	c.Names = hostsNames(n, c.Domain)
	c.Search = append(slices.Clone(c.Search), n.Search...)
	if !n.NoHostSearch {
		c.HostSearch = f.search()
	}
	for _, e := range n.ExtraHosts {
		if e.Addr == netsetup.RoutedGateway && n.Docker == nil { // plain nerdctl has taken it for host-gateway
			e.Addr = cmp.Or(hostaddr.ForContainers(), e.Addr)
		}
		c.ExtraHosts = append(c.ExtraHosts, resolvconf.HostEntry(e))
	}
	if n.UnrecordedDNS {
		c.ClientDefaults = new(resolvconf.NerdctlDefaults("/"))
	}
	if d := n.Docker; d != nil {
		if d.Err != nil {
			return unreadDocker(d), nil
		}
		if len(d.Networks) > 0 {
			f.keepDockerNames(ctx, c, n)
			return f.relay(ctx, n)
		}
		if err := f.useDockerResolvers(ctx, &c, n); err != nil {
			return relayFailure(err)
		}
	}
	outcome, err := f.Mounter.Mount(ctx, c)
	if errors.Is(err, resolvconf.ErrNotYet) {
		return agent.ResolvConf{}, err
	}
	return describeOutcome(n, outcome, err), err
}

// Hostname implements agent.NameFiles.
func (nameFiles) Hostname(proc agent.Process, wanted string) (string, error) {
	return uts.Hostname(proc, wanted)
}

// Withdraw implements agent.NameFiles.
func (f nameFiles) Withdraw(ctx context.Context, n agent.Named, unmount bool) error {
	c := resolvconf.Container{PID: n.PID, Exited: n.Exited, Fallback: dockerstate.EmbeddedResolver}
	c.Servers, _ = f.resolver(ipam.DefaultNetwork)
	var relayErr error
	if unmount && n.Docker != nil && !n.Sidecar {
		relayErr = f.relays.Remove(ctx, n.Key.String(), n.PID, n.Exited)
	}
	if err := f.Mounter.Withdraw(ctx, c, unmount); !errors.Is(err, resolvconf.ErrNotYet) {
		return errors.Join(err, relayErr)
	}
	return relayErr
}

// unreadDocker describes a container whose user's choices are not known, so that its files stay.
func unreadDocker(d *dockerstate.Container) agent.ResolvConf {
	return agent.ResolvConf{
		State: agent.ResolvConfFailed, Reason: "cannot read the container's Docker settings: " + d.Err.Error(),
		Remedy: "if Docker's data-root is under /home or /root, set ProtectHome=read-only with " + hint.EditUnit(hint.Agent).Quoted() + ", and restart stellar",
	}
}

// describeOutcome says which resolv.conf a container has, and why.
func describeOutcome(n agent.Named, outcome resolvconf.Outcome, err error) agent.ResolvConf {
	failed := func(reason, remedy string) agent.ResolvConf {
		return agent.ResolvConf{State: agent.ResolvConfFailed, Reason: reason, Remedy: remedy}
	}
	switch {
	case outcome == resolvconf.Mounted:
		return agent.ResolvConf{State: agent.ResolvConfStellar}
	case outcome == resolvconf.UserChoice && n.OwnResolver && n.Docker != nil:
		return agent.ResolvConf{State: agent.ResolvConfOwn, Reason: "name servers were chosen with --dns"}
	case outcome == resolvconf.UserChoice && n.OwnResolver:
		return agent.ResolvConf{State: agent.ResolvConfOwn, Reason: "name servers were chosen with --dns, or with dns in nerdctl.toml"}
	case outcome == resolvconf.UserChoice:
		return agent.ResolvConf{State: agent.ResolvConfOwn, Reason: "another file is mounted at /etc/resolv.conf"}
	case outcome == resolvconf.Replaced:
		return agent.ResolvConf{State: agent.ResolvConfOwn, Reason: "the container has overwritten /etc/resolv.conf"}
	case outcome == resolvconf.NotRegular:
		return failed("/etc/resolv.conf is not a regular file, or is too large", "replace it in the image, and create the container again")
	case outcome == resolvconf.OtherServers:
		return failed("the container's name servers differ from the host's, and nerdctl before 2.0.4 does not record whether --dns set them",
			"create the container again without --dns, or with nerdctl 2.0.4 or later")
	case errors.Is(err, resolvconf.ErrMissing):
		return failed("the container has no /etc/resolv.conf to mount over", "touch etc/resolv.conf and etc/hosts in the container's root directory, and restart the container")
	}
	return failed(strings.ReplaceAll(err.Error(), "\n", "; "), "")
}
