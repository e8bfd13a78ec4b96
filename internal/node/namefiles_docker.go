package node

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/linux/dnsrelay"
	"stellar.io/stellar/internal/linux/resolvconf"
	"stellar.io/stellar/internal/network/dns/control"
)

// A DNS server that is being replaced by a new version closes its control connections, so setRelay tries again.
const (
	relayAttempts   = 4
	relayRetryPause = 100 * time.Millisecond
)

// relay sets up a DNS relay, so that a container that uses Docker's embedded DNS server can resolve the cluster's names.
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

// setRelay asks the DNS server to set up a relay for the container.
//
// It does nothing for a sidecar, which shares the relay of its main container. Setting up that relay again could race
// with its removal when the main container stops.
func (f nameFiles) setRelay(ctx context.Context, config control.Relay, n agent.Named) error {
	if n.Sidecar {
		return nil
	}
	for attempt := 1; ; attempt++ {
		err := f.relays.Set(ctx, config, n.PID, n.Exited)
		// A server that hangs would delay the container's start with each attempt.
		isFinal := err == nil || errors.Is(err, os.ErrDeadlineExceeded) || attempt == relayAttempts
		if isFinal || !chans.Sleep(ctx, relayRetryPause) {
			return err
		}
	}
}

func relayFailure(err error) (agent.ResolvConf, error) {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return agent.ResolvConf{State: agent.ResolvConfFailed, Reason: "the DNS server does not answer", Remedy: hint.Restart(hint.DNSServer).String()}, context.DeadlineExceeded
	}
	return agent.ResolvConf{State: agent.ResolvConfFailed, Reason: "cannot redirect its DNS queries: " + err.Error()}, err
}

// keepDockerNames handles a container that has both Docker's embedded DNS server and Stellar's resolv.conf. That
// happens after an upgrade or after `docker network connect`. It adds Docker's server to the existing file as the
// second name server, which then answers Docker's names and external names. It never mounts a new file.
func (f nameFiles) keepDockerNames(ctx context.Context, c resolvconf.Container, n agent.Named) {
	if n.OwnResolver || !n.ClientResolvConf {
		// Falling back to Docker's server could loop, because the compose override of an earlier release makes that
		// server forward to Stellar.
		f.offers.SetFallback(n.Addr, n.Docker.ID, nil)
		return
	}
	f.offers.SetFallback(n.Addr, n.Docker.ID, n.Docker.PeerNames)
	c.Fallback, c.ResolvConf.Cover, c.Hosts = dockerstate.EmbeddedResolver, false, resolvconf.File{Keep: true}
	// Docker's server resolves only unqualified names such as "db", so the resolver must try those first (ndots:0).
	//
	// Also remove Stellar's search domain. If Docker's container "db" is stopped, the resolver would retry with that
	// domain, and could find an unrelated "db" in Stellar. Stellar's server resolves short names without the domain.
	c.Search, c.Domain = slices.DeleteFunc(c.Search, func(domain string) bool { return domain == c.Domain }), ""
	if !slices.ContainsFunc(c.Options, func(o string) bool { return strings.HasPrefix(o, "ndots:") }) {
		c.Options = append([]string{"ndots:0"}, c.Options...)
	}
	// Update the container's resolv.conf. A failure is harmless, because the DNS relay works without this update.
	// Besides, a container that is still being created has no resolv.conf to update.
	_, _ = f.Mounter.Mount(ctx, c)
}

// useDockerResolvers makes a container on Docker's default bridge keep the upstream name servers that Docker chose for
// it.
//
// Such a container has no embedded DNS server from Docker, so it gets Stellar's resolv.conf. Stellar's DNS server then
// forwards queries for external names to the upstream servers. While Stellar's server is down, queries go directly to
// the first IPv4 upstream.
func (f nameFiles) useDockerResolvers(ctx context.Context, c *resolvconf.Container, n agent.Named) error {
	d := n.Docker
	// If the file is missing, the host's name servers are used.
	chosen, _ := resolvconf.Read(filepath.Join(d.Dir, "resolv.conf"))
	userChoseDNS := n.OwnResolver || !n.ClientResolvConf
	lacksServers := len(chosen.Servers) == 0 || len(c.Servers) == 0
	if !d.Networked || userChoseDNS || lacksServers {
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
