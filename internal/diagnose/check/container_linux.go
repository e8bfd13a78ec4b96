package check

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/diagnose/host"
	"stellar.io/stellar/internal/linux/nsx"
	"stellar.io/stellar/netsetup"
)

// containers fills in Interfaces and ContainerFindings. After an error it waits and looks again, because a container may
// be starting, or the agent repairing something.
func (c *collector) containers(ctx context.Context) error {
	for attempt := 1; ; attempt++ {
		err := c.evaluateContainers()
		found := c.f.ContainerFindings
		failed := slices.ContainsFunc(found, isError)
		awaitsRepair := c.f.AgentDown == "" && slices.ContainsFunc(found, isRepairedByAgent)
		mayClear := attempt == 1 || awaitsRepair
		if !failed || !mayClear || attempt == guardLooks {
			return err
		}
		if !chans.Sleep(ctx, settle) {
			return ctx.Err()
		}
		if err := c.refresh(); err != nil {
			return err
		}
	}
}

// evaluateContainers reads the containers' namespaces, and evaluates their paths. It omits a container that has ended.
func (c *collector) evaluateContainers() (err error) {
	c.f.Interfaces = nil
	for _, in := range c.g.Containers {
		readErr := in.enter(func(ns netns.NsHandle) error { return in.read(ns, c.f.IPv6.Links != nil) })
		// An open socket keeps the namespace of a stopped container alive, so close it soon.
		defer in.IPv4.Close()
		defer in.IPv6.Close()
		if readErr == nil {
			c.f.Interfaces = append(c.f.Interfaces, in)
		} else if !hasEnded(readErr) && err == nil {
			err = fmt.Errorf("%s: %w", in.Who, readErr)
		}
	}
	c.f.ContainerFindings = c.f.containerFindings()
	return err
}

// read takes the snapshots of the container's namespace. It omits the container's own firewall, whose listing would
// take two programs for each container.
func (in *ContainerInterface) read(ns netns.NsHandle, hostHasIPv6 bool) (err error) {
	if in.IPv4, err = host.Open(int(ns), unix.AF_INET); err != nil {
		return err
	}
	if hostHasIPv6 && in.IPv6Address.IsValid() {
		if in.IPv6, err = host.Open(int(ns), unix.AF_INET6); err != nil {
			return err
		}
	}
	if in.DockerResolver {
		has, _ := netsetup.HasDockerResolver(ns) // It is false on a kernel that cannot have the rules.
		in.LacksResolver = !has
	}
	return in.inspectConnected(ns)
}

// enter calls use with the container's network namespace.
func (in *ContainerInterface) enter(use func(netns.NsHandle) error) error {
	file, err := os.Open(fmt.Sprintf("/proc/%d/ns/net", in.PID))
	if err != nil {
		return err
	}
	defer file.Close()
	ns := netns.NsHandle(file.Fd())
	id, err := nsx.IDOf(ns)
	if err != nil {
		return err
	}
	if id.Ino != in.NetNS { // Another process has the PID now.
		return unix.ESRCH
	}
	return use(ns)
}

// hasEnded reports whether an error of enter means that the container is gone.
func hasEnded(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ESRCH) || errors.Is(err, unix.ENODEV)
}
