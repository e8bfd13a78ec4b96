package feeder

import (
	"net/netip"
	"testing"

	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/ipam"
)

// failureUnless returns the failure text of a probe, which is empty if the probe passes.
func failureUnless(passes bool) string {
	if passes {
		return ""
	}
	return "status 503"
}

const standbyAddr = "172.16.0.2"

// standby returns an endpoint with an alias, a named port and an HTTP probe.
func standby(service string) directory.Lease {
	e := endpointAt("pg2", standbyAddr)
	e.Service, e.Port, e.ProbePath = service, 8008, "/primary"
	e.Names = ipam.LeaseNames{Aliases: "pg", Ports: "sql:5432", HTTPProbe: true}
	return e
}

func targetOf(e directory.Lease) target { return target{e.Owner, netip.AddrPortFrom(e.Addr, e.Port)} }

func (b *agentBed) probed(e directory.Lease, passes bool) {
	b.announcer.setReady(b.t.Context(), targetOf(e), failureUnless(passes))
	b.sync()
}

func (b *agentBed) wantNotice(e directory.Lease, want string) {
	b.t.Helper()
	if got := b.announcer.Notice(e.Owner, e.Addr); got != want {
		b.t.Errorf("the notice is %q, want %q", got, want)
	}
}

func TestHTTPProbeDecidesOnlyAboutTheService(t *testing.T) {
	t.Parallel()
	b, e := newAgentBed(t), standby("db")
	b.endpoints = []directory.Lease{e}
	b.mark("pg2", standbyAddr, ipam.Attached)
	b.sync()
	b.want("not probed", "db=", "pg2="+standbyAddr, "pg="+standbyAddr)
	b.wantNotice(e, "not ready: no probe has passed yet")

	b.probed(e, false)
	b.want("standby", "db=", "pg2="+standbyAddr, "pg="+standbyAddr)
	b.wantNotice(e, "not ready: status 503")
	b.wantNotice(endpointAt("former", standbyAddr), "")

	b.probed(e, true)
	b.want("promoted", "db="+standbyAddr)
	b.wantNotice(e, "")
}

func TestHTTPProbeWithoutServiceHidesNoName(t *testing.T) {
	t.Parallel()
	b, e := newAgentBed(t), standby("")
	b.endpoints = []directory.Lease{e}
	b.mark("pg2", standbyAddr, ipam.Attached)
	b.sync()
	b.want("not probed", "pg2="+standbyAddr, "pg="+standbyAddr)
	b.probed(e, false)
	b.want("failed", "pg2="+standbyAddr, "pg="+standbyAddr)
	b.wantNotice(e, "not ready: status 503")
}

// TestStandbyGetsNoTCPProbe restarts the agent while containerd is down. The agent then knows the probe's port but not
// its path, and a standby accepts connections at that port.
func TestStandbyGetsNoTCPProbe(t *testing.T) {
	t.Parallel()
	b, e := newAgentBed(t), standby("db")
	b.endpoints = []directory.Lease{e}
	b.mark("pg2", standbyAddr, ipam.Attached)
	b.probed(e, false)

	unread := endpointAt("pg2", standbyAddr)
	unread.Known = false
	b.restart()
	b.endpoints = []directory.Lease{unread}
	wantSuspended := func(when string) {
		o := b.announcer.refresh(false)
		if spec := o.targets[targetOf(e)]; !spec.suspended {
			t.Errorf("%s: the probe is %+v", when, spec)
		}
	}
	wantSuspended("by the replicated state")
	b.sync()
	wantSuspended("by the saved zone")
	b.want("labels unread", "db=", "pg="+standbyAddr)

	b.endpoints = []directory.Lease{e}
	o := b.announcer.refresh(false)
	if spec := o.targets[targetOf(e)]; spec != (probeSpec{attached: true, path: "/primary"}) {
		t.Errorf("labels read: the probe is %+v", spec)
	}
}
