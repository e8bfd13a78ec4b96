package inuse

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"time"

	"github.com/mdlayher/genetlink"
	"github.com/mdlayher/netlink"
)

// Constants of linux/tcp_metrics.h.
const (
	tcpMetricsFamily = "tcp_metrics"
	tcpMetricsGet    = 1
	tcpMetricsAddr   = 1
	tcpMetricsAge    = 3
	tcpMetricsSaddr  = 11
)

// recentPeer is an entry of the kernel's TCP metrics cache.
type recentPeer struct {
	local, remote netip.Addr
	age           time.Duration // since the entry's last update
}

// recentPeers returns the IPv4 peers of recently closed TCP connections. It reads the kernel's TCP metrics cache in the
// calling thread's namespace.
func recentPeers() (peers []recentPeer, err error) {
	c, err := genetlink.Dial(nil)
	if err != nil {
		return nil, fmt.Errorf("list TCP metrics: %w", err)
	}
	defer func() { _ = c.Close() }()
	family, err := c.GetFamily(tcpMetricsFamily)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list TCP metrics: %w", err)
	}
	entries, err := c.Execute(genetlink.Message{Header: genetlink.Header{Command: tcpMetricsGet, Version: family.Version}}, family.ID, netlink.Request|netlink.Dump)
	if err != nil {
		return nil, fmt.Errorf("list TCP metrics: %w", err)
	}
	for _, e := range entries {
		attrs, err := netlink.NewAttributeDecoder(e.Data)
		if err != nil {
			return nil, fmt.Errorf("decode TCP metrics: %w", err)
		}
		var p recentPeer
		for attrs.Next() {
			switch attrs.Type() {
			case tcpMetricsAddr:
				p.remote, _ = netip.AddrFromSlice(attrs.Bytes())
			case tcpMetricsSaddr:
				p.local, _ = netip.AddrFromSlice(attrs.Bytes())
			case tcpMetricsAge:
				p.age = time.Duration(attrs.Uint64()) * time.Millisecond
			}
		}
		if p.remote.IsValid() {
			peers = append(peers, p)
		}
	}
	return peers, nil
}
