package routes

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"stellar.io/stellar/internal/nsx"
)

// A router that sends a packet out by the link that it came in by tells its sender of a
// shorter way (ICMP redirect). A sender that took it would leave the router out in one
// direction, and what the router tracks of connections would break. So routers of a cluster
// are silent about that, and nodes do not listen.
const (
	acceptRedirects = "accept_redirects"
	sendRedirects   = "send_redirects"
)

// noRedirects switches one of the two off for a device; "all" is for what the kernel sends by
// any device, where it is on if either is.
func (k *kernel) noRedirects(device, what string) error {
	path := "/proc/sys/net/ipv4/conf/" + device + "/" + what
	off := func() error {
		now, err := os.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) { // the device has gone
			return nil
		}
		if err == nil && string(bytes.TrimSpace(now)) != "0" {
			err = os.WriteFile(path, []byte("0"), 0)
		}
		if err != nil {
			return fmt.Errorf("redirects on %s: %w", device, err)
		}
		return nil
	}
	if !k.namespace.IsOpen() {
		return off()
	}
	return nsx.Do(k.namespace, off)
}
