package routes

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"

	"stellar.io/stellar/internal/linux/nsx"
)

// A router sends an ICMP redirect when it forwards a packet out of the interface on which the packet arrived. A node
// that followed the redirect would bypass the router in one direction, which breaks the router's connection tracking.
// Stellar therefore disables sending redirects on routers, and accepting them on nodes.
const (
	acceptRedirects = "accept_redirects"
	sendRedirects   = "send_redirects"
)

// noRedirects stops a device from accepting or sending ICMP redirects. The argument `what` names the sysctl to clear:
// acceptRedirects or sendRedirects.
//
// The kernel sends redirects as long as they are enabled for the device or for "all". To stop sending them, also call
// noRedirects for "all".
func (k *kernel) noRedirects(device, what string) error {
	path := confPath(device, what)
	return k.inNamespace(func() error {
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
	})
}

// rpFilter returns the effective rp_filter of a device (0 off, 1 strict, 2 loose). The kernel uses the maximum of the
// device's value and the value for "all".
func (k *kernel) rpFilter(device string) (value int, err error) {
	err = k.inNamespace(func() error {
		for _, name := range []string{"all", device} {
			text, err := os.ReadFile(confPath(name, "rp_filter"))
			if err != nil {
				return err
			}
			n, err := strconv.Atoi(string(bytes.TrimSpace(text)))
			if err != nil {
				return fmt.Errorf("rp_filter of %s: %w", name, err)
			}
			value = max(value, n)
		}
		return nil
	})
	return value, err
}

// enableIPv6 enables IPv6 on the tunnel device, which may have inherited disable_ipv6 from the host's defaults. It
// reports whether it succeeded. It does nothing if the host has disabled IPv6 on the loopback interface.
func (k *kernel) enableIPv6(device string) (done bool) {
	path := func(device string) string { return "/proc/sys/net/ipv6/conf/" + device + "/disable_ipv6" }
	err := k.inNamespace(func() error {
		host, err := os.ReadFile(path("lo"))
		if done = err == nil && string(bytes.TrimSpace(host)) == "0"; !done {
			return err
		}
		return os.WriteFile(path(device), []byte("0"), 0)
	})
	return done && err == nil
}

func confPath(device, name string) string { return "/proc/sys/net/ipv4/conf/" + device + "/" + name }

func (k *kernel) inNamespace(fn func() error) error {
	if !k.namespace.IsOpen() {
		return fn()
	}
	return nsx.Do(k.namespace, fn)
}
