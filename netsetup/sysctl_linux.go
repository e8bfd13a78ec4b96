package netsetup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"

	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/uplinks"
)

// Paths of kernel parameters. A reader sees those of its thread's namespace, so
// they are only used inside Network.inHost.
const (
	sysctlRoot    = "/proc/sys/net/"
	sysctlForward = sysctlRoot + "ipv4/ip_forward"
)

func sysctlConf4(ifname, key string) string { return sysctlRoot + "ipv4/conf/" + ifname + "/" + key }
func sysctlConf6(ifname, key string) string { return sysctlRoot + "ipv6/conf/" + ifname + "/" + key }

func readSysctl(path string) (string, error) {
	b, err := os.ReadFile(path)
	return string(bytes.TrimSpace(b)), err
}

// setSysctl writes a parameter that has another value and reports whether it did.
// A parameter that does not exist (no IPv6 on the interface, interface gone) is
// left alone.
func setSysctl(path, value string) (changed bool, err error) {
	now, err := readSysctl(path)
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	if err != nil || now == value {
		return false, err
	}
	if err := os.WriteFile(path, []byte(value), 0); err != nil {
		return false, fmt.Errorf("set %s: %w", path, err)
	}
	return true, nil
}

// writeSysctls sets parameters, each a path and a value, in order. It goes on past a failure, and
// skips those that do not exist.
func writeSysctls(settings [][2]string) error {
	var errs []error
	for _, s := range settings {
		_, err := setSysctl(s[0], s[1])
		errs = append(errs, ignoreAbsent(err))
	}
	return errors.Join(errs...)
}

func (n *Network) readHostSysctl(path string) (string, error) { return n.readHostFile(path) }

func (s *bridgeSync) sysctls() error {
	return s.n.inHost(func() error {
		var errs []error
		for _, p := range s.b.sysctls() {
			changed, err := setSysctl(p[0], p[1])
			errs = append(errs, err)
			if changed && s.known && s.link.Alias != "" {
				s.repaired("sysctl")
				s.n.v6.bridgeTurns.Add(1) // disable_ipv6 takes the endpoints' routes along
			}
		}
		return errors.Join(errs...)
	})
}

// syncFilter makes the nftables table and the forwarding of our uplinks what they
// must be. The guard is in place before an interface begins to forward.
func (n *Network) syncFilter(ctx context.Context) error {
	if err := n.shared(ctx, n.syncFilterLocked); err != nil {
		return fmt.Errorf("nftables table %s: %w", tablesName, err)
	}
	return nil
}

func (n *Network) syncFilterLocked(c *nlx.Conn) error {
	if err := n.adoptOpened(); err != nil {
		return err
	}
	h, err := n.observeHost(c)
	if err != nil {
		return err
	}
	opened, err := n.toOpen(h)
	if err != nil {
		return err
	}
	if err := n.syncTables(opened); err != nil {
		return err
	}
	n.syncPolicy(c, h, opened)
	return n.open(opened)
}

func (n *Network) repaired(what, subject string) {
	n.log.Info("restored", "what", what, "subject", subject)
	n.cfg.OnRepair(what, subject)
}

// sysctlsRight is the cheap check between audits: a few small files.
func (n *Network) sysctlsRight() bool {
	right := true
	check := func(path, value string) {
		if now, err := n.readHostSysctl(path); err == nil && now != value {
			right = false
		}
	}
	n.syncMu.Lock()
	opened := n.fwd.opened
	n.syncMu.Unlock()
	for _, p := range n.bridge.sysctls() {
		check(p[0], p[1])
	}
	for _, l := range opened {
		check(sysctlConf4(l.Name, "forwarding"), strconv.Itoa(uplinks.Opened))
	}
	if h := n.observed.Load(); h != nil {
		for _, l := range h.uplinks {
			now, _ := n.readHostSysctl(sysctlConf4(l.Name, "forwarding")) // an absent interface needs nothing
			right = right && now != "0"
		}
	}
	return right
}

// harden turns IPv6 off on host ends. A port of a bridge hands no packet to the
// host's IPv6, and the guard's tables drop what a container sends; this is for the
// moment in which someone takes the port out of the bridge, or the tables away.
// While IPv6 is on, a routed end needs it, and only refuses router advertisements.
func (n *Network) harden(ports []port) error {
	if !n.ipv6 || len(ports) == 0 {
		return nil
	}
	n.v6.endpoints.RLock()
	defer n.v6.endpoints.RUnlock()
	return n.inHost(func() error {
		var errs []error
		for _, p := range ports {
			key, value := "disable_ipv6", "1"
			if p.Routed && n.v6.host.Load() != nil {
				key, value = "accept_ra", "0"
			}
			_, err := setSysctl(sysctlConf6(p.HostIfname, key), value)
			if err == nil {
				n.table.change(p.HostIndex, func(p *port) { p.hardened = true })
			}
			errs = append(errs, err)
		}
		return errors.Join(errs...)
	})
}
