package check

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/hostport"
	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/linux/feature"
	"stellar.io/stellar/routes"
)

func codesOf(found []api.CheckFinding) (codes []string) {
	for _, f := range found {
		codes = append(codes, f.Code)
	}
	return codes
}

// TestFailedProbes: a failed probe is a finding, unless another names its cause.
func TestFailedProbes(t *testing.T) {
	t.Parallel()
	toPeer := Probe{Network: "default", Peer: "b", Target: netip.MustParseAddr("172.16.7.254"), Problem: "no answer"}
	toDNS := Probe{Network: "default", Target: netip.MustParseAddr("172.16.0.1"), Problem: "53/udp: no answer"}
	for name, tt := range map[string]struct {
		change func(*Facts)
		want   []string
	}{
		"no cause":           {func(*Facts) {}, []string{cause.DNSUnreachable, cause.PacketsLost}},
		"forwarding is off":  {func(f *Facts) { setForwarding(f, "eth0", 0) }, []string{cause.Forwarding, cause.DNSUnreachable}},
		"an optional module": {func(f *Facts) { f.Machine.Missing = []feature.Missing{{Feature: feature.Socket}} }, []string{cause.DNSUnreachable, cause.PacketsLost, cause.Kernel}},
		"an unrelated one":   {func(f *Facts) { f.Machine.Ptrace = "denied" }, []string{cause.DNSUnreachable, cause.PacketsLost, cause.Ptrace}},
	} {
		f := healthy()
		f.Probes = []Probe{toPeer, toDNS}
		tt.change(&f)
		if got := codesOf(evaluate(f)); !slices.Equal(got, tt.want) {
			t.Errorf("%s: %v, want %v", name, got, tt.want)
		}
	}
}

// TestProbeThroughDeadRelay checks that a dead relay is reported once, and not again for each node behind it.
func TestProbeThroughDeadRelay(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		aboutRelay api.CheckFinding
		wantLost   bool
	}{
		"the relay is off":          {api.CheckFinding{Code: cause.PeerUnreachable, Severity: api.SeverityError}, false},
		"its tunnel is down":        {api.CheckFinding{Code: cause.AgentDown, Severity: api.SeverityError}, false},
		"only its agent is stopped": {api.CheckFinding{Code: cause.AgentDown, Severity: api.SeverityWarning}, true},
		"its clock is wrong":        {api.CheckFinding{Code: cause.Clock, Severity: api.SeverityError}, true},
	} {
		behind := Peer{Name: "c"}
		behind.Monitor.Relay, behind.Monitor.State = "b", monitor.Unknown
		tt.aboutRelay.Subject = "b"
		j := judgement{f: Facts{Peers: []Peer{behind}, Probes: []Probe{{Peer: "c", Problem: "no answer"}}}, found: []api.CheckFinding{tt.aboutRelay}}
		j.probes()
		if lost := slices.Contains(codesOf(j.found), cause.PacketsLost); lost != tt.wantLost {
			t.Errorf("%s: the findings are %v", name, codesOf(j.found))
		}
	}
}

// TestUnsentProbes: a probe that was not sent fails a check which has no other error.
func TestUnsentProbes(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		unsent Unsent
		change func(*Facts)
		want   []string
	}{
		"on this node":     {Unsent{}, func(*Facts) {}, []string{cause.NotProbed}},
		"to a peer":        {Unsent{Peer: "b"}, func(*Facts) {}, []string{cause.NotProbed}},
		"excused":          {Unsent{Excused: true}, func(*Facts) {}, nil},
		"beside a warning": {Unsent{}, func(f *Facts) { f.Machine.Ptrace = "denied" }, []string{cause.Ptrace, cause.NotProbed}},
		"beside an error":  {Unsent{}, func(f *Facts) { setForwarding(f, "eth0", 0) }, []string{cause.Forwarding}},
	} {
		f := healthy()
		f.Unsent = []Unsent{tt.unsent}
		tt.change(&f)
		if got := codesOf(evaluate(f)); !slices.Equal(got, tt.want) {
			t.Errorf("%s: %v, want %v", name, got, tt.want)
		}
	}
}

// TestReadOnlyDiskWithoutAgent: neither the tunnel, which only the agent knows, nor the directory's mode is blamed.
func TestReadOnlyDiskWithoutAgent(t *testing.T) {
	t.Parallel()
	f := healthy()
	f.AgentDown, f.Machine.ReadOnly, f.Machine.DirProblem = "no socket", true, "others may read it"
	f.Routes[0].Path, f.Routes[0].State, f.Routes[0].Gateway, f.Routes[0].Device = routes.Tunnel, routes.NotAdjacent, netip.Addr{}, ""
	if got := codesOf(evaluate(f)); !slices.Equal(got, []string{cause.DataDir, cause.AgentDown}) {
		t.Error(got)
	}
}

func TestExplainAcross(t *testing.T) {
	t.Parallel()
	toB, toC := api.CheckFinding{Node: "a", Code: cause.PacketsLost, Subject: "b"}, api.CheckFinding{Node: "a", Code: cause.PacketsLost, Subject: "c"}
	onB, onC := api.CheckFinding{Node: "b", Code: cause.ForwardDrop}, api.CheckFinding{Node: "c", Code: cause.DiskFull}
	if got := ExplainAcross([]api.CheckFinding{toB, toC, onB, onC}); !slices.Equal(got, []api.CheckFinding{toC, onB, onC}) {
		t.Errorf("%+v", got)
	}
}

// In `check --all-nodes`, the listener of a forwarded port and the node of its target each report only their own view.
func TestExplainAcrossForwardedPort(t *testing.T) {
	t.Parallel()
	silent := api.CheckFinding{Node: "server", Severity: api.SeverityError, Code: cause.PortSilent, Subject: "server:443/tcp"}
	onHome := func(severity, code, subject string) api.CheckFinding {
		return api.CheckFinding{Node: "home", Severity: severity, Code: code, Subject: subject}
	}
	for _, c := range []struct {
		name     string
		other    api.CheckFinding
		explains bool
	}{
		{"no program listens", onHome(api.SeverityError, cause.PortForward, silent.Subject), true},
		{"a firewall drops the port", onHome(api.SeverityWarning, cause.PortDropped, silent.Subject), true},
		{"a fault of another port", onHome(api.SeverityError, cause.PortForward, "server:80/tcp"), false},
		{"another failed probe", onHome(api.SeverityError, cause.PortSilent, silent.Subject), false},
		{"a warning that does not close the port", onHome(api.SeverityWarning, cause.PortShadowed, silent.Subject), false},
	} {
		want := []api.CheckFinding{silent, c.other}
		if c.explains {
			want = want[1:]
		}
		if got := ExplainAcross([]api.CheckFinding{silent, c.other}); !slices.Equal(got, want) {
			t.Errorf("%s: the findings are %+v", c.name, got)
		}
	}
}

func TestRuleExplainsSilentTunnel(t *testing.T) {
	t.Parallel()
	rule, tunnel := api.CheckFinding{Code: cause.RouteRule, Subject: ofNode}, api.CheckFinding{Code: cause.UDPFiltered, Subject: "b"}
	if got := explain("a", []api.CheckFinding{rule, tunnel}); !slices.Equal(got, []api.CheckFinding{rule}) {
		t.Errorf("%+v", got)
	}
	rule.Subject = "eth1" // about the replies of a published port
	if got := explain("a", []api.CheckFinding{rule, tunnel}); len(got) != 2 {
		t.Errorf("%+v", got)
	}
}

// TestBridgeEntryOfChosenMAC: the entry is looked for under the container's own MAC address.
func TestBridgeEntryOfChosenMAC(t *testing.T) {
	t.Parallel()
	f := healthy()
	bridge, _ := f.Link(f.Bridge)
	uplink, _ := f.Link("eth0")
	f.MACs = map[netip.Addr]string{f.Endpoints[0].Addr: macX}
	f.FDB = []netlink.Neigh{{MasterIndex: bridge.Index, LinkIndex: uplink.Index, State: unix.NUD_NOARP, HardwareAddr: mac(macX)}}
	if found := evaluate(f); len(found) != 1 || found[0].Mend != cause.FixFDB(macX, f.Endpoints[0].HostIfname) {
		t.Errorf("%+v", found)
	}
}

// TestUnwritableDisk: the disk is the one finding. The fix for a missing leader would do harm.
func TestUnwritableDisk(t *testing.T) {
	t.Parallel()
	for want, m := range map[string]Machine{
		"du -xh --max-depth=3 /srv": {FreeKnown: true},
		"du --inodes":               {FreeKnown: true, Free: leastFree, NoInodes: true},
		"remount,rw /srv":           {FreeKnown: true, ReadOnly: true},
	} {
		f := healthy()
		m.DataDir, m.Mount = "/srv/stellar", "/srv"
		f.Machine, f.Server = m, true
		f.Status = []api.Check{{Name: api.CheckLeader, State: api.Warn}, {Name: cause.CheckStore, State: api.Err}}
		if found := evaluate(f); len(found) != 1 || !strings.Contains(found[0].Mend, want) {
			t.Errorf("want %s: %+v", want, found)
		}
	}
}

func TestAdvertisesAnotherOwnAddress(t *testing.T) {
	t.Parallel()
	for listen, want := range map[string][]string{"198.51.100.1:9640": {cause.NodeAddress}, "0.0.0.0:9640": nil} {
		f := healthy()
		f.Advertised, f.Listen = f.Address, netip.MustParseAddrPort(listen)
		if got := codesOf(evaluate(f)); !slices.Equal(got, want) {
			t.Errorf("listening at %s: %v", listen, got)
		}
	}
}

func TestSettingMatchesNoAddress(t *testing.T) {
	t.Parallel()
	f := healthy()
	f.Unmatched = map[string]hostport.Local{"metrics-listen": {Interface: "eth7"}}
	found := evaluate(f)
	if len(found) != 1 || found[0].Code != cause.NodeAddress || !strings.Contains(found[0].Message, "matches eth7, the value of the setting metrics-listen") {
		t.Errorf("findings: %+v", found)
	}
}
