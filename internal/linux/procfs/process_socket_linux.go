package procfs

import (
	"errors"
	"io/fs"
	"net/netip"
	"os"
)

// ListenersOf returns the addresses at which one process listens. dir is the process's directory under /proc, and protocol
// is "tcp" or "udp". The result is empty if the process has exited.
func ListenersOf(dir, protocol string) (addrs []netip.AddrPort, err error) {
	byLink := map[string]netip.AddrPort{}
	for _, table := range []string{protocol, protocol + "6"} {
		for s, err := range socketsOf(dir, table) {
			if err != nil {
				return nil, err
			}
			isUnconnectedUDP := protocol == "udp" && s.State != Established
			if s.State == Listening || isUnconnectedUDP {
				byLink["socket:["+s.Inode+"]"] = s.Local
			}
		}
	}
	descriptors, err := os.ReadDir(dir + "/fd")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, d := range descriptors {
		link, _ := os.Readlink(dir + "/fd/" + d.Name()) // The process may have closed the descriptor.
		if addr, isListener := byLink[link]; isListener {
			addrs = append(addrs, addr)
		}
	}
	return addrs, nil
}
