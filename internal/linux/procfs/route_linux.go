package procfs

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/bits"
	"net/netip"
	"os"
	"strconv"
	"strings"
)

// These are the columns of /proc/PID/net/route. Addresses are hexadecimal numbers in the host's byte order.
const destinationColumn, gatewayColumn, maskColumn = 1, 2, 7

// HasDefaultRoute reports whether the main routing table in the process's network namespace has a default route via the
// given IPv4 gateway.
func HasDefaultRoute(pid int, gateway netip.Addr) (bool, error) {
	table, err := os.ReadFile(fmt.Sprintf("/proc/%d/net/route", pid))
	if err != nil {
		return false, err
	}
	via := fmt.Sprintf("%08X", binary.NativeEndian.Uint32(gateway.AsSlice()))
	for line := range strings.Lines(string(table)) {
		if f := strings.Fields(line); len(f) > maskColumn && f[gatewayColumn] == via && f[maskColumn] == "00000000" {
			return true, nil
		}
	}
	return false, nil
}

// OnLinkPrefixes returns the destinations of the IPv4 routes without a gateway, from the main routing table in the
// process's network namespace.
func OnLinkPrefixes(pid int) (prefixes []netip.Prefix, err error) {
	table, err := os.ReadFile(fmt.Sprintf("/proc/%d/net/route", pid))
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(string(table)) {
		f := strings.Fields(line)
		if len(f) <= maskColumn || f[gatewayColumn] != "00000000" {
			continue
		}
		destination, destinationErr := strconv.ParseUint(f[destinationColumn], 16, 32)
		mask, maskErr := strconv.ParseUint(f[maskColumn], 16, 32)
		if err := errors.Join(destinationErr, maskErr); err != nil {
			return nil, fmt.Errorf("parse the routes of process %d: %w", pid, err)
		}
		var addr [4]byte
		binary.NativeEndian.PutUint32(addr[:], uint32(destination))
		prefixes = append(prefixes, netip.PrefixFrom(netip.AddrFrom4(addr), bits.OnesCount64(mask)))
	}
	return prefixes, nil
}
