package node

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/internal/engine/docker/dockerstate"
	"stellar.io/stellar/internal/linux/dnsrelay"
	"stellar.io/stellar/internal/linux/resolvconf"
	"stellar.io/stellar/internal/network/dns/control"
)

// relay gives the cluster's names to a container that has Docker's DNS server.
func (f nameFiles) relay(ctx context.Context, n agent.Named) (agent.ResolvConf, error) {
	config := control.Relay{Owner: n.Key.String(), Client: n.Addr, DockerNames: n.Docker.PeerNames}
	for _, link := range n.DockerLinks {
		config.Links = append(config.Links, control.DockerLink(link))
	}
	if n.Stray {
		config.StrayAddrs = slices.Clone(n.Docker.Addresses)
		for _, link := range n.DockerLinks { // Docker may save the addresses only after the start.
			if link.Addr.IsValid() {
				config.StrayAddrs = append(config.StrayAddrs, link.Addr)
			}
		}
	}
	if err := f.setRelay(ctx, config, n); err != nil {
		return relayFailure(err)
	}
	if !n.ClientResolvConf {
		return describeOutcome(agent.Named{}, resolvconf.UserChoice, nil), nil
	}
	return agent.ResolvConf{State: agent.ResolvConfStellar}, nil
}

// setRelay registers a container with the DNS server. A sidecar uses the relay of its main container. It must not
// register that relay itself, because the main container may be removing it at the same time.
func (f nameFiles) setRelay(ctx context.Context, config control.Relay, n agent.Named) error {
	if n.Sidecar {
		return nil
	}
	return f.relays.Set(ctx, config, n.PID, n.Exited)
}

func relayFailure(err error) (agent.ResolvConf, error) {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return agent.ResolvConf{State: agent.ResolvConfFailed, Reason: "the DNS server does not answer", Remedy: "systemctl restart stellar-dns"}, context.DeadlineExceeded
	}
	return agent.ResolvConf{State: agent.ResolvConfFailed, Reason: "cannot redirect its DNS queries: " + err.Error()}, err
}

// keepDockerNames mounts no file. It is for a container that has Docker's DNS server and a resolv.conf of ours, from an earlier
// release or from before `docker network connect`. Docker's server becomes the second one there, and gets Docker's names and outside names.
func (f nameFiles) keepDockerNames(ctx context.Context, c resolvconf.Container, n agent.Named) {
	if n.OwnResolver || !n.ClientResolvConf { // Docker's server may forward to ours, by the `dns` of an earlier release's override
		f.offers.SetFallback(n.Addr, n.Docker.ID, nil)
		return
	}
	f.offers.SetFallback(n.Addr, n.Docker.ID, n.Docker.PeerNames)
	c.Fallback, c.ResolvConf.Cover, c.Hosts = dockerstate.EmbeddedResolver, false, resolvconf.File{Keep: true}
	// Docker knows only bare names, so they come first. The server answers them for the container's
	// networks without a domain; with it, a stopped db of Docker's would become Stellar's db.
	c.Search, c.Domain = slices.DeleteFunc(c.Search, func(domain string) bool { return domain == c.Domain }), ""
	if !slices.ContainsFunc(c.Options, func(o string) bool { return strings.HasPrefix(o, "ndots:") }) {
		c.Options = append([]string{"ndots:0"}, c.Options...)
	}
	_, _ = f.Mounter.Mount(ctx, c) // the relay needs no file, and a container that is not in its root yet has none of ours
}

// useDockerResolvers is for a container without Docker's DNS server, which gets a resolv.conf of ours. On the default bridge, its
// outside names go to the servers that Docker has chosen for it, and directly to the first while Stellar's server is down.
func (f nameFiles) useDockerResolvers(ctx context.Context, c *resolvconf.Container, n agent.Named) error {
	d := n.Docker
	chosen, _ := resolvconf.Read(filepath.Join(d.Dir, "resolv.conf")) // without the file, the host's servers count
	if !d.Networked || n.OwnResolver || !n.ClientResolvConf || len(chosen.Servers) == 0 || len(c.Servers) == 0 {
		f.offers.SetFallback(n.Addr, d.ID, nil)
		return nil
	}
	f.offers.SetFallback(n.Addr, d.ID, nil, chosen.Servers...)
	c.HostSearch, c.Options = chosen.Search, chosen.Options
	first := slices.IndexFunc(chosen.Servers, netip.Addr.Is4)
	if first < 0 {
		return nil
	}
	failover := dnsrelay.Failover{From: c.Servers[0], To: chosen.Servers[first]}
	return f.setRelay(ctx, control.Relay{Owner: n.Key.String(), Client: n.Addr, Failover: failover}, n)
}
