package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"

	"golang.org/x/sync/errgroup"

	"stellar.io/stellar/api/server"
	"stellar.io/stellar/internal/base/httpd"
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
	if c.MetricsListen.IsValid() {
		port, err := listenTCP(c.MetricsListen)
		if err != nil {
			return fmt.Errorf("metrics and health: %w", err)
		}
		n.log.Info("metrics and health", "address", port.Addr().String())
		srv := httpd.Server{Name: "metrics and health", Handler: httpd.OwnName(n.id.Name, hostDomains, n.Handler(n.reg)), Connections: scrapers, Brief: true, Logger: n.log}
		run = append(run, func() error { return srv.Run(ctx, port) })
	}
	for _, f := range run {
		g.Go(f)
	}
	return nil
}

// agentPorts are what the agent listens on for TCP: no container's business.
func (n *Node) agentPorts() (ports []netip.AddrPort) {
	c := n.opts.Config
	for _, p := range []netip.AddrPort{n.ListenAddress(), c.MetricsListen, c.Web.Listen} {
		if p.IsValid() {
			ports = append(ports, p)
		}
	}
	return ports
}

// listenTCP keeps 0.0.0.0 to IPv4. Go would take IPv6 connections there, too, which a firewall
// written for that setting does not stop.
func listenTCP(at netip.AddrPort) (net.Listener, error) {
	if at.Addr().Is4() {
		return net.Listen("tcp4", at.String())
	}
	return net.Listen("tcp", at.String())
}
