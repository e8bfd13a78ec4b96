package check

import (
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/procfs"
)

// shadowed finds programs that listen at published ports.
func (c *collector) shadowed() error {
	type place struct {
		protocol uint8
		port     uint16
	}
	wanted := map[place][]Published{}
	for _, p := range c.f.Published {
		for i := range uint16(p.Count) {
			at := place{p.Protocol, p.HostPort + i}
			wanted[at] = append(wanted[at], p)
		}
	}
	if len(wanted) == 0 {
		return nil
	}
	resolvers := publish.LocalResolvers(c.g.DNS)
	for table, protocol := range map[string]uint8{"tcp": unix.IPPROTO_TCP, "tcp6": unix.IPPROTO_TCP, "udp": unix.IPPROTO_UDP, "udp6": unix.IPPROTO_UDP} {
		for s, err := range procfs.Sockets(table) {
			if err != nil {
				return err
			}
			if protocol == unix.IPPROTO_TCP && s.State != procfs.Listening || s.State == procfs.Established {
				continue
			}
			for _, p := range wanted[place{protocol, s.Local.Port()}] {
				if !p.Covers(s.Local, resolvers) {
					continue
				}
				if program := procfs.SocketOwner(s.Inode); !publish.Reserves(program) {
					c.f.Shadowed = append(c.f.Shadowed, Shadowed{p, s.Local.Port(), program})
				}
			}
		}
	}
	return nil
}
