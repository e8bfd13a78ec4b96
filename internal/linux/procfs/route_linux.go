package procfs

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"os"
	"strings"
)

// HasDefaultRoute reports whether the main routing table in the process's network namespace has a default route via the
// given IPv4 gateway.
func HasDefaultRoute(pid int, gateway netip.Addr) (bool, error) {
	table, err := os.ReadFile(fmt.Sprintf("/proc/%d/net/route", pid))
	if err != nil {
		return false, err
	}
	const gatewayColumn, maskColumn = 2, 7
	via := fmt.Sprintf("%08X", binary.NativeEndian.Uint32(gateway.AsSlice()))
	for line := range strings.Lines(string(table)) {
		if f := strings.Fields(line); len(f) > maskColumn && f[gatewayColumn] == via && f[maskColumn] == "00000000" {
			return true, nil
		}
	}
	return false, nil
}
