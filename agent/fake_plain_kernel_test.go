package agent

import (
	"context"
	"net/netip"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/ipam"
)

// plainKernel is the part of Network for a kernel without IPv6 and without Docker's bridges.
type plainKernel struct{}

func (plainKernel) IPv6Ports(netip.Addr) []publish.Port                   { return nil }
func (plainKernel) EndpointIPv6(ipam.Owner) (netip.Addr, string)          { return netip.Addr{}, "" }
func (plainKernel) EndpointIPv6Fix(ipam.Owner) string                     { return "" }
func (plainKernel) DockerNetwork(context.Context, string) (string, error) { return "", nil }
func (plainKernel) DockerAttached(ipam.Owner, netip.Addr, int) bool       { return false }
