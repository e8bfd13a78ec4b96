package netsetup

import (
	"errors"
	"fmt"
	"net"
	"slices"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/fastpath"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/noderules"
)

// syncDocker updates the fast path to match the current ports of Docker's bridges. Unlike a full sync, it inspects only
// new ports.
func (f *fastPath) syncDocker() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.path == nil {
		return
	}
	added := map[int]string{}
	for _, p := range f.docker.state.Load().ports {
		if p.bridge != 0 && f.dockerMACs[p.HostIndex] == nil {
			added[p.HostIndex], added[p.bridge] = p.HostIfname, p.Owner.Interface
		}
	}
	err := f.withConn(func(c *nlx.Conn) (err error) {
		if len(added) > 0 {
			err = f.noteForeignLinks(c, added)
		}
		return errors.Join(err, f.attachDockerPorts(c, f.dockerMACs))
	})
	f.note(errors.Join(err, f.path.SetDockerPorts(f.dockerPorts())))
}

// attachDockerPorts attaches the fast path's BPF program to the ports of Docker's bridges, and rebuilds f.dockerMACs.
// To skip the ports that are already attached, pass the previous f.dockerMACs.
//
// A port is also skipped if its Docker address is still pinned to a different port; see SetDiscoveryPins. The BPF
// program would bypass the rule that enforces the pin.
func (f *fastPath) attachDockerPorts(c *nlx.Conn, known map[int]net.HardwareAddr) (err error) {
	f.dockerMACs = map[int]net.HardwareAddr{}
	pins := f.filters.rules.DiscoveryPins()
	for _, p := range f.docker.state.Load().ports {
		if p.bridge == 0 || p.guest.nsid == nlx.NoNSID {
			continue
		}
		mac, refused := known[p.HostIndex], error(nil)
		if mac == nil {
			if slices.ContainsFunc(pins, func(pin noderules.DiscoveryPin) bool { return pin.Addr == p.DockerAddr && pin.Port != p.HostIfname }) {
				continue
			}
			mac, refused = f.attachDockerPort(c, p)
		}
		switch {
		case refused == nil:
			f.dockerMACs[p.HostIndex] = mac
		case ignoreErrno(refused, unix.ENODEV, unix.EINVAL) != nil:
			// ENODEV and EINVAL are harmless: the container has stopped, so its link or namespace is gone.
			// Report any other error.
			err = fmt.Errorf("%s: %w", p.HostIfname, refused)
		}
	}
	return err
}

// attachDockerPort attaches the fast path's BPF program to a bridge port, and returns the container's MAC address.
func (f *fastPath) attachDockerPort(c *nlx.Conn, p dockerPort) (net.HardwareAddr, error) {
	guest, err := c.LinkIn(p.guest.nsid, p.guest.index)
	if err != nil {
		return nil, err
	}
	return guest.HardwareAddr, f.path.AttachDockerPort(c, p.HostIndex)
}

// dockerPorts returns the Docker bridge ports that may use the fast path. A port must have the BPF program attached. The
// nftables rules for Docker's bridges must also be in force, because they translate between a container's
// Docker-assigned address and its Stellar address.
func (f *fastPath) dockerPorts() (all []fastpath.DockerPort) {
	if f.docker.failed.Load() {
		return nil
	}
	wanted, active := f.filters.networks.Load(), f.filters.isolation.Load().active
	for _, p := range f.docker.state.Load().ports {
		network, ok := fastNetwork(wanted, active, p.Addr)
		mac := f.dockerMACs[p.HostIndex]
		inNetwork := ok && p.bridge != 0 && wanted.of(p.Addr).Subnet.Contains(p.Addr)
		isolated := f.filters.isolationFault(p.Addr) == nil
		hasProgram := mac != nil
		eligible := inNetwork && isolated && hasProgram
		if !eligible || f.foreign.ofDockerPort(p) != "" {
			continue
		}
		all = append(all, fastpath.DockerPort{
			Addr: p.DockerAddr, Lease: p.Addr, Network: network, Index: p.HostIndex, Bridge: p.bridge, MTU: p.mtu, MAC: mac, GatewayMAC: p.gatewayMAC,
		})
	}
	return all
}
