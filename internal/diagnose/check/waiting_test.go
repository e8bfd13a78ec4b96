package check

import (
	"net/netip"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
)

// waitingFor returns the facts of a machine without a cluster, whose configuration lists these other machines.
func waitingFor(listed ...string) Facts {
	w := &Waiting{Reason: "this node is not in a cluster yet", Fix: "stellar wait ready"}
	for _, address := range listed {
		w.Listed = append(w.Listed, Peer{Name: address, Address: netip.MustParseAddrPort(address + ":9640")})
	}
	return Facts{Node: "b", Waiting: w, Address: netip.MustParseAddrPort("10.0.0.12:9640"), TunnelPort: 9640, Uplinks: []string{"eth0"}}
}

func TestWaitingMachineNamesOwnFirewall(t *testing.T) {
	t.Parallel()
	const (
		tcp     = "-p tcp -m tcp --dport 9640 -j ACCEPT"
		waits   = "no-cluster b"
		ufw     = "port-filtered iptables-nft chain INPUT (ufw), " + waits
		noCalls = "*filter\n:OUTPUT ACCEPT [0:0]\n-A OUTPUT -d 10.0.0.11/32 -p tcp -m tcp --dport 9640 -j DROP\nCOMMIT\n"
	)
	for _, tt := range []struct {
		name          string
		firewall      func(*Facts)
		want, message string
	}{
		{"no firewall", func(*Facts) {}, waits, "not in a cluster yet"},
		{"ufw", withUFW(t), ufw, "of node 10.0.0.11, node 10.0.0.13 to 9640/tcp and 9640/udp"},
		{"ufw admits the port", withUFW(t, tcp), waits, ""},
		{"ufw admits the listed machines", withUFW(t, "-s 10.0.0.11/32 "+tcp, "-s 10.0.0.13/32 "+tcp), waits, ""},
		{"ufw admits one of them", withUFW(t, "-s 10.0.0.11/32 "+tcp), ufw, "of node 10.0.0.13 to"},
		{"outgoing calls are dropped", iptablesRules(noCalls), "port-filtered iptables-nft chain OUTPUT, " + waits, "10.0.0.11:9640"},
	} {
		f := waitingFor("10.0.0.11", "10.0.0.13")
		tt.firewall(&f)
		found := Judge(f)
		if got := strings.Join(codes(found), ", "); got != tt.want || !strings.Contains(found[0].Message, tt.message) {
			t.Errorf("%s: got %+v, want %q with %q", tt.name, found, tt.want, tt.message)
		}
		if advice := f.PortAdvice(); advice != nil {
			t.Errorf("%s: got the note %q", tt.name, advice)
		}
	}
}

// A machine without a list may stay alone, or behind a NAT, so its closed port is only a note.
func TestClosedPortWithoutList(t *testing.T) {
	t.Parallel()
	f := waitingFor()
	withUFW(t)(&f)
	found, advice := strings.Join(codes(Judge(f)), ", "), strings.Join(f.PortAdvice(), "\n")
	if found != "no-cluster b" || !strings.Contains(advice, "ufw allow 9640") {
		t.Errorf("got the findings %q and the note %q", found, advice)
	}
}

// The fix of no-cluster would be wrong for a node that has lost its store, or was removed.
func TestFormerMemberKeepsItsOwnFinding(t *testing.T) {
	t.Parallel()
	for _, name := range []string{cause.CheckStore, cause.CheckMembership} {
		f := waitingFor()
		f.Status = []api.Check{{Name: name, State: api.Err, Reason: "broken"}}
		if found := Judge(f); len(found) != 1 || found[0].Code != name {
			t.Errorf("%s: got %+v", name, found)
		}
	}
}
