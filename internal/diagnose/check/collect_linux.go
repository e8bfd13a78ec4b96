package check

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/diagnose/host"
	"stellar.io/stellar/internal/linux/inuse"
	"stellar.io/stellar/internal/linux/kernelprobe"
	"stellar.io/stellar/internal/linux/nsx"
	"stellar.io/stellar/netsetup"
	"stellar.io/stellar/routes"
)

// Given is the input of Collect.
type Given struct {
	// Facts holds what the kernel cannot tell: the node's configuration, its peers and its
	// containers. Collect adds the rest.
	Facts
	Wants      routes.Wants         // zero Network: the node belongs to no cluster yet
	Containers []ContainerInterface // to look into
	// Needs are the ports that the agent would listen on; nil while it runs.
	Needs []Port
	// Callers returns the addresses from which the named peers send handshakes now. It is nil without an agent.
	Callers func(ctx context.Context, peers []string) (map[string]netip.Addr, error)
}

const (
	// settle is how long a link that has just been made may take to come up.
	settle = 500 * time.Millisecond
	// rootEnv names a directory that stands for / where network managers and containerd's
	// configuration are looked for.
	rootEnv = "STELLAR_CHECK_ROOT"
)

// Collect gathers the facts of the network namespace it is called in. It goes on past
// what it cannot learn, names that in Doubts, and changes nothing; it sends a few ARP
// requests.
func Collect(ctx context.Context, g Given) (Facts, error) {
	f := g.Facts
	f.Network, f.Subnet, f.Tunnel = g.Wants.Network, g.Wants.Subnet, g.Wants.Tunnel.Device
	f.Others, f.Own = g.Wants.Others, g.Wants.Own
	c := &collector{f: &f, g: g}
	if err := f.openSnapshot(); err != nil {
		return f, err
	}
	defer f.Close()
	defer f.IPv6.Close()
	if err := c.look(ctx); err != nil {
		return f, err
	}
	awaitSlowSteps := c.startSlowSteps(ctx)
	c.doubt("filters", f.ReadFilters(ctx))
	c.doubt("containers' neighbours", c.residents(ctx))
	c.doubt("inside containers", c.containers(ctx))
	c.uplinks()
	c.doubt("paths", c.forwardedPaths())
	c.sysctls()
	c.doubt("addresses of other nodes", c.peerSources(ctx))
	c.sourceRouting()
	c.doubt("guard", c.guard(ctx))
	c.doubt("allowed sources", c.ingress(ctx))
	c.doubt("large packets", c.pathMTUs(ctx))
	c.doubt("addresses in use", c.uses())
	c.doubt("published ports", c.shadowed())
	c.doubt("IPv6", c.ipv6(ctx))
	c.doubt("routes", errors.Join(f.LookupErr(), f.IPv6.LookupErr()))
	c.machine()
	awaitSlowSteps()
	return f, ctx.Err()
}

// startSlowSteps starts the steps that mostly wait: for ARP replies, for the kernel's trials, and for the runtimes'
// versions. They read a copy of the facts so far. The caller must call await, which adds their results.
func (c *collector) startSlowSteps(ctx context.Context) (await func()) {
	known := *c.f
	known.Peers = slices.Clone(known.Peers)
	var answers map[netip.Addr][]string
	var kernel kernelprobe.Result
	var runtimes []Runtime
	var kernelErr, runtimeErr error
	var steps sync.WaitGroup
	steps.Go(func() { kernel, kernelErr = kernelprobe.Run(known.wantsFeature) })
	steps.Go(func() { runtimes, runtimeErr = runtimesOf(ctx, known.Machine.Containerd.PID) })
	namespace, arpErr := nsx.Current() // A new goroutine may run in another network namespace.
	if arpErr == nil {
		steps.Go(func() {
			defer namespace.Close()
			arpErr = nsx.Do(netns.NsHandle(namespace.Fd()), func() (err error) {
				answers, err = known.askUplinks(ctx)
				return err
			})
		})
	}
	return func() {
		steps.Wait()
		m := &c.f.Machine
		c.f.Answers, m.Runtimes = answers, runtimes
		m.Missing, m.InContainer, m.Ptrace = kernel.Missing, kernel.InContainer, cmp.Or(kernel.Ptrace, m.Ptrace)
		c.doubt("arp", arpErr)
		c.doubt("runtime", runtimeErr)
		c.doubt("kernel features", kernelErr)
	}
}

// openSnapshot takes the IPv4 snapshot of the host. The caller must call f.Close.
func (f *Facts) openSnapshot() error {
	s, err := host.Open(-1, unix.AF_INET)
	if err == nil {
		f.Snapshot = *s
	}
	return err
}

type collector struct {
	f *Facts
	g Given
}

func (c *collector) doubt(what string, err error) {
	if err != nil {
		c.f.Doubts = appendOnce(c.f.Doubts, fmt.Sprintf("%s: %v", what, err))
	}
}

// look lists the endpoints and the routes to other nodes. If a route is missing, the agent gets a moment to add it.
func (c *collector) look(ctx context.Context) error {
	if c.f.IPv6.Prefix.IsValid() && c.f.IPv6.Host.Code == "" {
		s, err := host.Open(-1, unix.AF_INET6)
		if c.doubt("IPv6", err); err == nil {
			c.f.IPv6.Snapshot = *s
		}
	}
	if err := c.list(); err != nil {
		return err
	}
	isMissing := func(s routes.Status) bool { return s.State == routes.Missing }
	if slices.ContainsFunc(c.f.Routes, isMissing) && chans.Sleep(ctx, settle) {
		return c.refresh()
	}
	return nil
}

// forwardedPaths fills in PathFindings.
func (c *collector) forwardedPaths() error {
	c.f.PathFindings = c.f.forwardingFindings()
	if !slices.ContainsFunc(c.f.PathFindings, needsSecondLook) {
		return nil
	}
	err := c.refresh()
	c.f.PathFindings = c.f.forwardingFindings()
	return err
}

// needsSecondLook reports whether a finding can result from a container that has ended since the snapshot was taken.
// The kernel then rejects its packets as a policy rule would.
func needsSecondLook(f api.CheckFinding) bool { return f.Code == cause.RouteRule }

// refresh takes the host's snapshots and lists anew.
func (c *collector) refresh() error {
	err := c.f.Refresh()
	if c.f.IPv6.Links != nil {
		err = errors.Join(err, c.f.IPv6.Refresh())
	}
	return errors.Join(err, c.list())
}

func (c *collector) list() error {
	all, err := netsetup.Look(-1)
	if err != nil {
		return err
	}
	c.f.Endpoints, c.f.Beside = nil, nil
	for _, e := range all {
		if e.Apart && !c.f.Routed {
			c.f.Beside = append(c.f.Beside, e)
		} else {
			c.f.Endpoints = append(c.f.Endpoints, e)
		}
	}
	if c.g.Wants.Network.IsValid() {
		c.f.Routes, c.f.Conditions, err = routes.Look(-1, c.g.Wants)
		c.doubt("routes", err)
	}
	return nil
}

// uplinks are the interfaces with this node's own address, those that lead to peers
// and those of the default routes. Peers send to the first, answers from outside come
// by the last.
func (c *collector) uplinks() {
	add := func(name string, arrival bool) {
		if name == "" || name == c.f.Bridge || name == "lo" {
			return
		}
		if !slices.Contains(c.f.Uplinks, name) {
			c.f.Uplinks = append(c.f.Uplinks, name)
		}
		if arrival && !slices.Contains(c.f.Arrivals, name) {
			c.f.Arrivals = append(c.f.Arrivals, name)
		}
	}
	for _, a := range c.f.Addrs {
		if a.Prefix.Addr() == c.f.Address.Addr() {
			add(c.f.LinkName(a.Index), true)
			for _, o := range c.f.Addrs { // another card on the same link answers for the address, too
				if o.Prefix.Masked() == a.Prefix.Masked() {
					add(c.f.LinkName(o.Index), true)
				}
			}
		}
	}
	for _, r := range c.f.Routes {
		if r.Kind == routes.Via {
			add(r.Device, false)
		}
	}
	for _, r := range c.f.Defaults() {
		add(c.f.LinkName(r.Index), true)
	}
}

func (c *collector) uses() (err error) {
	if c.f.Network.IsValid() {
		c.f.Uses, err = inuse.Look(Root(), c.f.ranges()...)
	}
	return err
}

// sysctls are read from the namespace of the calling thread.
func (c *collector) sysctls() {
	if v, ok := host.Sysctl("ipv4/neigh/default/gc_thresh3"); ok {
		_, _ = fmt.Sscan(v, &c.f.Machine.NeighbourLimit) // 0: not known
	}
	for name, to := range map[string]*int{"count": &c.f.Machine.Connections, "max": &c.f.Machine.ConnectionLimit} {
		if v, ok := host.Sysctl("netfilter/nf_conntrack_" + name); ok {
			_, _ = fmt.Sscan(v, to)
		}
	}
}
