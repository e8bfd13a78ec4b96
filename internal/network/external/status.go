package external

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/linux/probe"
)

const (
	// ProbeTimeout is how long Probe waits for a reply. It covers one retransmission of the SYN.
	ProbeTimeout = 2 * time.Second
	// maxProbes limits the concurrent probes of a listing, because each occupies a thread.
	maxProbes = 256
)

// Services returns the node's services, sorted by name. The caller must not change them.
func (k *Keeper) Services() []Service { return k.current().Services }

// current returns the record as it was last read or saved.
func (k *Keeper) current() Record {
	if k == nil {
		return Record{}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.record
}

// Lookup returns the service with a name.
func (k *Keeper) Lookup(name string) (Service, bool) {
	services := k.Services()
	i := slices.IndexFunc(services, func(s Service) bool { return s.Name == name })
	if i < 0 {
		return Service{}, false
	}
	return services[i], true
}

// Damage returns why the record cannot be read, or nil. With a damaged record, the Keeper lists no services, and leaves
// the services in the kernel alone.
func (k *Keeper) Damage() error {
	if k == nil {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.damage
}

// Checks returns a failed check for `stellar status` if the record is damaged.
func (k *Keeper) Checks() []api.Check {
	damage, isDamaged := errors.AsType[*api.Error](k.Damage())
	if !isDamaged {
		return nil
	}
	check := api.Check{Name: cause.CheckExternalServices, State: api.Err, Reason: damage.Error()}
	return []api.Check{check.WithFix(damage.Hint)}
}

// Status is the state of a service on its node.
type Status struct {
	Lease       netip.Addr // zero if the service has none
	HostIfname  string
	Destination netip.Addr // the device, or the host's address in the service's network
	// Problem says why the service's ports lead nowhere. It is nil if they lead to Destination. It may be an *api.Error
	// with a hint.
	Problem error
}

// Status returns the state of one of the node's services. It sends no packets.
func (k *Keeper) Status(s Service) Status {
	lease, hostIfname, up := k.cfg.Endpoints.Lookup(s.Name)
	status := Status{Lease: lease, HostIfname: hostIfname, Destination: k.cfg.View().destination(s)}
	k.mu.Lock()
	status.Problem = k.problems[s.Name]
	k.mu.Unlock()
	if status.Problem == nil && !up {
		status.Problem = errors.New("the agent has not attached the service yet")
	}
	return status
}

// Probe connects to a TCP port of a service's target, in a way that its program does not see. The probe starts in the
// service's namespace, so it passes the host's firewall as the service's traffic does. It takes at most ProbeTimeout.
func (k *Keeper) Probe(ctx context.Context, s Service, tcpPort uint16) probe.Result {
	ns, err := k.cfg.Mounts.Open(s.Name)
	if err != nil {
		return probe.Result{Outcome: probe.NotSent, Err: err}
	}
	defer ns.Close()
	timeout := ProbeTimeout
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline)/2) // A caller in a hurry, such as shell completion, still gets its answer.
	}
	target := netip.AddrPortFrom(k.cfg.View().destination(s), tcpPort)
	return ns.ProbeSource().Send(ctx, probe.TCP{Target: target, Timeout: timeout, Mode: probe.SYNOnly})
}

// Settings returns the fields of an api.ExternalService that the record determines.
func (s Service) Settings() api.ExternalService {
	return api.ExternalService{Name: s.Name, Network: s.Network, Target: s.Target(), Ports: s.Ports.Strings(), State: api.ExternalUnknown}
}

// Describe returns all of the node's services with their states, but without Node, Local and ForwardedPorts. It probes
// the services concurrently, and takes at most ProbeTimeout.
func (k *Keeper) Describe(ctx context.Context) []api.ExternalService {
	services := k.Services()
	list := make([]api.ExternalService, len(services))
	slots := semaphore.NewWeighted(maxProbes)
	var probing sync.WaitGroup
	for i, s := range services {
		probing.Go(func() { list[i] = k.describe(ctx, s, slots) })
	}
	probing.Wait()
	return list
}

// DescribeOne is Describe for one service.
func (k *Keeper) DescribeOne(ctx context.Context, s Service) api.ExternalService {
	return k.describe(ctx, s, semaphore.NewWeighted(maxProbes))
}

func (k *Keeper) describe(ctx context.Context, s Service, slots *semaphore.Weighted) api.ExternalService {
	out, status := s.Settings(), k.Status(s)
	out.Address = status.Lease
	if status.Problem != nil {
		out.State, out.Reason = api.ExternalDetached, status.Problem.Error()
		return out
	}
	tcp := slices.DeleteFunc(slices.Clone(s.Ports), func(r PortRange) bool { return r.Protocol != unix.IPPROTO_TCP })
	results := make([]probeResult, len(tcp))
	var probing sync.WaitGroup
	for i, r := range tcp {
		results[i].port = r.First
		if !slots.TryAcquire(1) {
			results[i].Err = errors.New("the node has too many ports to probe them all")
			continue
		}
		probing.Go(func() {
			defer slots.Release(1)
			results[i].Result = k.Probe(ctx, s, r.First)
		})
	}
	probing.Wait()
	out.State, out.Reason = summarize(results)
	return out
}

type probeResult struct {
	probe.Result
	port uint16
}

// summarize derives a service's state from the probes of its ports. The reason names the ports that do not answer.
func summarize(results []probeResult) (state api.ExternalState, reason string) {
	if len(results) == 0 {
		return api.ExternalUnknown, "UDP ports are not probed"
	}
	var silent, refused []string
	var failure error
	isAnswering := false
	for _, r := range results {
		switch port := strconv.Itoa(int(r.port)); {
		case r.OK():
			isAnswering = true
		case r.IsLost():
			silent = append(silent, port)
		case r.Outcome == probe.Refused:
			refused = append(refused, port)
		default:
			failure = r.Err
		}
	}
	var reasons []string
	if failure != nil {
		state = api.ExternalUnknown
		reasons = append(reasons, "cannot probe: "+failure.Error())
	}
	if len(silent) > 0 {
		state = api.ExternalSilent
		reasons = append(reasons, "no reply at TCP port "+strings.Join(silent, ", "))
	}
	if len(refused) > 0 {
		state = api.ExternalRefusing
		reasons = append(reasons, "connections are refused at TCP port "+strings.Join(refused, ", "))
	}
	if isAnswering {
		state = api.ExternalAnswering
	}
	return state, strings.Join(reasons, "; ")
}
