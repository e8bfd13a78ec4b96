package procfs

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"strconv"
	"strings"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nsx"
)

// ListeningDevices returns the interface to which each socket that listens at a TCP port of a network namespace is bound, as
// by SO_BINDTODEVICE. The name is "" for a socket that is bound to none.
//
// /proc does not show that binding, so the function uses sock_diag. It fails on a kernel without the module tcp_diag.
func ListeningDevices(namespace int, port uint16) (devices []string, err error) {
	err = nsx.Do(netns.NsHandle(namespace), func() error {
		for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
			sockets, err := netlink.SocketDiagTCP(family)
			if err != nil {
				return fmt.Errorf("list TCP sockets: %w", err)
			}
			for _, s := range sockets {
				if s.State == Listening && s.ID.SourcePort == port {
					devices = append(devices, deviceName(int(s.ID.Interface)))
				}
			}
		}
		return nil
	})
	return devices, err
}

// CapturingDevices returns the interface of each packet socket of a network namespace that receives all protocols, as the
// sockets of tcpdump and Suricata do. The name is "" for a socket that captures on all interfaces.
func CapturingDevices(namespace int) (devices []string, err error) {
	const protocolColumn, interfaceColumn = 3, 4
	allProtocols := fmt.Sprintf("%04x", unix.ETH_P_ALL)
	err = nsx.Do(netns.NsHandle(namespace), func() error {
		table, err := os.ReadFile("/proc/thread-self/net/packet")
		if errors.Is(err, fs.ErrNotExist) { // The kernel has not loaded packet sockets.
			return nil
		}
		for line := range strings.Lines(string(table)) {
			columns := strings.Fields(line)
			if len(columns) <= interfaceColumn || columns[protocolColumn] != allProtocols {
				continue
			}
			// The index is -1 once the interface has been deleted.
			if index, err := strconv.Atoi(columns[interfaceColumn]); err == nil && index >= 0 {
				devices = append(devices, deviceName(index))
			}
		}
		return err
	})
	return devices, err
}

// deviceName returns the name of an interface in the calling thread's network namespace, and "" for the index 0.
func deviceName(index int) string {
	if index == 0 {
		return ""
	}
	link, err := net.InterfaceByIndex(index)
	if err != nil {
		return fmt.Sprintf("#%d, which no longer exists", index)
	}
	return link.Name
}
