package netsetup

import (
	"errors"
	"fmt"
	"net"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/fastpath"
	"stellar.io/stellar/internal/linux/nlx"
)

// syncDocker is the part of sync that follows the ports of Docker's bridges. It inspects only new ports.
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

// attachDockerPorts attaches the program to each port that is not among known, and replaces f.dockerMACs.
func (f *fastPath) attachDockerPorts(c *nlx.Conn, known map[int]net.HardwareAddr) (err error) {
	f.dockerMACs = map[int]net.HardwareAddr{}
	for _, p := range f.docker.state.Load().ports {
		if p.bridge == 0 || p.guest.nsid == nlx.NoNSID {
			continue
		}
		mac, refused := known[p.HostIndex], error(nil)
		if mac == nil {
			mac, refused = f.attachDockerPort(c, p)
		}
		switch {
		case refused == nil:
			f.dockerMACs[p.HostIndex] = mac
		case ignoreErrno(refused, unix.ENODEV, unix.EINVAL) != nil: // the link or the namespace of a stopped container is gone
			err = fmt.Errorf("%s: %w", p.HostIfname, refused)
		}
	}
	return err
}

// attachDockerPort attaches the program to a port, and returns the container's MAC address.
func (f *fastPath) attachDockerPort(c *nlx.Conn, p dockerPort) (net.HardwareAddr, error) {
	guest, err := c.LinkIn(p.guest.nsid, p.guest.index)
	if err != nil {
		return nil, err
	}
	return guest.HardwareAddr, f.path.AttachDockerPort(c, p.HostIndex)
}

// dockerPorts returns the entries of the ports that have the program, and whose packets the table stellar-docker translates.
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
		if !inNetwork || !isolated || mac == nil || f.foreign.ofDockerPort(p) != "" {
			continue
		}
		all = append(all, fastpath.DockerPort{
			Addr: p.DockerAddr, Lease: p.Addr, Network: network, Index: p.HostIndex, Bridge: p.bridge, MTU: p.mtu, MAC: mac, GatewayMAC: p.gatewayMAC,
		})
	}
	return all
}
