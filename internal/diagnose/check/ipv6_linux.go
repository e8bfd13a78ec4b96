package check

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netns"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/diagnose/host"
	"stellar.io/stellar/internal/linux/nsx"
	"stellar.io/stellar/internal/linux/procfs"
	"stellar.io/stellar/routes"
)

// listenerTime limits the search for IPv4-only listeners, because reading one container's socket table can take tens of
// milliseconds.
const listenerTime = 4 * time.Second

// IPv6Disabled reports whether the calling thread's namespace has IPv6 disabled, or the kernel lacks it.
func IPv6Disabled() bool {
	disabled, _ := host.Sysctl("ipv6/conf/lo/disable_ipv6")
	return disabled != "0"
}

// ipv6 fills in Facts.IPv6. If it finds a fault that the running agent would repair, it retries for a few seconds.
func (c *collector) ipv6(ctx context.Context) (err error) {
	v := &c.f.IPv6
	if v.Links == nil {
		return nil
	}
	err = v.ReadFilters(ctx)
	for attempt := 1; ; attempt++ {
		var routesErr error
		v.Routes, routesErr = routes.LookIPv6(-1, c.g.Wants)
		v.PathFindings = c.f.ipv6Findings()
		awaitsRepair := c.f.AgentDown == "" && attempt < guardLooks && slices.ContainsFunc(v.PathFindings, isRepairedByAgent)
		mayBeOutdated := attempt == 1 && slices.ContainsFunc(v.PathFindings, needsSecondLook)
		if !awaitsRepair && !mayBeOutdated {
			err = errors.Join(err, routesErr)
			break
		}
		if !chans.Sleep(ctx, settle) {
			return ctx.Err()
		}
		if err := v.Refresh(); err != nil {
			return err
		}
	}
	if !c.f.hasIPv6Uplink() {
		c.f.Limits = append(c.f.Limits, "IPv6 beyond the cluster: this host has no IPv6 uplink, so its containers reach the outside by IPv4 only")
	}
	return errors.Join(err, c.listeners6())
}

func (f *Facts) hasIPv6Uplink() bool {
	global, _ := f.IPv6.GlobalAddress(f.Uplinks)
	return global.IsValid() || f.IPv6.InternetDev() != ""
}

func isRepairedByAgent(f api.CheckFinding) bool {
	return slices.Contains([]string{cause.Forwarding, cause.HostRoute, cause.RouteMissing, cause.Neighbour}, f.Code)
}

// listeners6 finds the published ports that IPv6 clients can reach, but whose programs listen only on IPv4.
func (c *collector) listeners6() error {
	called := c.f.hasIPv6Uplink()
	deadline := time.Now().Add(listenerTime)
	for _, in := range c.f.Interfaces {
		ports := slices.DeleteFunc(slices.Clone(c.f.IPv6.Published), func(p Published) bool {
			return p.Address != in.Address || !called && p.ServesIPv4()
		})
		if len(ports) == 0 {
			continue
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("not all listeners behind published ports were read within %s", listenerTime)
		}
		err := in.enter(func(ns netns.NsHandle) error {
			return nsx.Do(ns, func() error {
				found, err := ipv4Only(ports, in.IPv6Address)
				c.f.IPv6.IPv4Only = append(c.f.IPv6.IPv4Only, found...)
				return err
			})
		})
		if err != nil && !hasEnded(err) {
			return fmt.Errorf("%s: %w", in.Who, err)
		}
	}
	return nil
}

// ipv4Only returns the published ports that have an IPv4 listener but no IPv6 listener, at most one per port range. The
// calling thread must be in the container's network namespace.
func ipv4Only(ports []Published, own netip.Addr) (found []IPv4Only, err error) {
	type place struct {
		protocol string
		port     uint16
	}
	v4, v6, read := map[place]string{}, map[place]bool{}, map[string]bool{}
	for _, p := range ports {
		protocol := p.ProtocolName()
		for _, table := range []string{protocol, protocol + "6"} {
			if read[table] {
				continue
			}
			read[table] = true
			for s, err := range procfs.Sockets(table) {
				switch at, addr := (place{protocol, s.Local.Port()}), s.Local.Addr(); {
				case err != nil:
					return nil, err
				case protocol == "tcp" && s.State != procfs.Listening, s.State == procfs.Established:
				case addr == netip.IPv6Unspecified(), addr == own:
					v6[at] = true
				case addr == netip.IPv4Unspecified(), addr == p.Address:
					v4[at] = s.Inode
				}
			}
		}
		for _, port := range p.Ports() {
			if at := (place{protocol, port.Container}); v4[at] != "" && !v6[at] {
				found = append(found, IPv4Only{p, at.port, procfs.SocketOwner(v4[at])})
				break
			}
		}
	}
	return found, nil
}
