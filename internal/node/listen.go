package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/api/server"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/httpd"
	"stellar.io/stellar/internal/linux/hostaddr"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/observe/web"
)

const (
	// socketGroup may use the socket beside root.
	socketGroup = "stellar"
	// scrapers is how many connections there may be to the port of metrics and health.
	scrapers = 64
)

// serve opens the listeners before anything else starts, so that a socket that
// cannot be had is known at once, and serves them until ctx ends.
func (n *Node) serve(ctx context.Context, g *errgroup.Group) (err error) {
	c := n.opts.Config
	lis, err := server.Listen(c.SocketPath(), socketGroup)
	if err != nil {
		return err
	}
	run := []func() error{func() error { return n.server.Run(ctx, lis) }}
	open := []func() error{lis.Close}
	defer func() {
		if err != nil {
			for _, end := range open {
				err = errors.Join(err, end())
			}
		}
	}()
	if c.Web.Listen.IsValid() {
		page, port, err := web.Open(c.Web.Listen, c.DataDir, n, n.log)
		if err != nil {
			return err
		}
		run, open = append(run, func() error { return page.Run(ctx, port) }), append(open, port.Close)
	}
	if c.MetricsListen.IsPattern() {
		run = append(run, func() error { return n.followMetricsAddress(ctx) })
	}
	if at := c.MetricsAddress(); at.IsValid() {
		port, err := n.listenMetrics(ctx, at)
		if err != nil {
			return fmt.Errorf("metrics and health: %w", err)
		}
		n.log.Info("metrics and health", "address", port.Addr().String())
		srv := httpd.Server{Name: "metrics and health", Handler: n.metricsHandler(), Connections: scrapers, Brief: true, Logger: n.log}
		run = append(run, func() error { return srv.Run(ctx, port) })
	}
	for _, f := range run {
		g.Go(f)
	}
	return nil
}

// metricsHandler serves metrics and health to the clients that call this machine by an address or by one of its names.
func (n *Node) metricsHandler() http.Handler {
	return httpd.OwnName(n.ownNames, hostDomains, n.Handler(n.reg))
}

// ownNames returns this node's name, and its names in the cluster's DNS with and without the search domain.
func (n *Node) ownNames() []string {
	name := n.Identity().Name
	return []string{name, name + ".node", name + ".node." + strings.TrimSuffix(zone.Domain, ".")}
}

// followMetricsAddress restarts the node when the interface or range in metrics-listen stands for another address, because
// the firewall's rules name that address too. It runs until ctx ends.
func (n *Node) followMetricsAddress(ctx context.Context) error {
	current := n.opts.Config.MetricsListen
	if !current.Addr.IsValid() {
		n.log.Warn("no address for metrics and health yet", "listen", current.String())
	}
	changed, stop := hostaddr.Monitor(ctx)
	defer stop()
	for chans.Wait(ctx, chans.NextTick(time.Second)) {
		if !changed() {
			continue
		}
		if now := n.ResolveMetrics().Addr; now.IsValid() && now != current.Addr {
			n.log.Info("the address for metrics and health has changed: listening on the new address", "was", current.Addr, "is", now)
			n.StartAnew()
			break
		}
	}
	return nil
}

// agentPorts returns the agent's TCP listeners. See guardedPorts for those that containers must not reach. It omits the
// listeners for a first join, which take no connection from a container.
func (n *Node) agentPorts() (ports []netip.AddrPort) {
	c := n.opts.Config
	for _, p := range []netip.AddrPort{n.ListenAddress(), n.OfferedAddress(), c.MetricsAddress(), c.Web.Listen} {
		if p.IsValid() && !slices.Contains(ports, p) {
			ports = append(ports, p)
		}
	}
	return ports
}

// listenMetrics opens the port of metrics and health. At boot, DHCP may give the host that port's address only later.
func (n *Node) listenMetrics(ctx context.Context, at netip.AddrPort) (net.Listener, error) {
	l, err := listenTCP(ctx, net.ListenConfig{}, at)
	if !errors.Is(err, unix.EADDRNOTAVAIL) {
		return l, err
	}
	n.log.Warn("the address for metrics and health is not configured on this host yet", "listen", at)
	return listenTCP(ctx, net.ListenConfig{Control: allowMissingAddress}, at)
}

func allowMissingAddress(_, _ string, c syscall.RawConn) error {
	var optionErr error
	err := c.Control(func(fd uintptr) { optionErr = unix.SetsockoptInt(int(fd), unix.SOL_IP, unix.IP_FREEBIND, 1) })
	return errors.Join(err, optionErr)
}

// listenTCP keeps 0.0.0.0 to IPv4. Go would take IPv6 connections there, too, which a firewall
// written for that setting does not stop.
func listenTCP(ctx context.Context, lc net.ListenConfig, at netip.AddrPort) (net.Listener, error) {
	if at.Addr().Is4() {
		return lc.Listen(ctx, "tcp4", at.String())
	}
	return lc.Listen(ctx, "tcp", at.String())
}
