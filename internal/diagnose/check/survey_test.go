package check

import (
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
)

// healthyAnswers are those of a home machine, the server, and a machine in another home.
func healthyAnswers() Answers {
	fine := []api.Check{{Name: api.CheckLeader, State: api.OK}}
	return Answers{
		Node: "home",
		Peers: []Peer{
			{Name: "attic", Asked: true, BehindNAT: true, CannotDial: true},
			{Name: "server", Asked: true, Server: true, Voter: true, CannotDial: true, Address: netip.MustParseAddrPort("192.0.2.1:9640")},
		},
		Status: map[string][]api.Check{"home": fine, "attic": fine, "server": fine},
	}
}

func TestSurvey(t *testing.T) {
	t.Parallel()
	warning := func(name string) []api.Check { return []api.Check{{Name: name, State: api.Warn, Reason: "it fails"}} }
	silence := func(a *Answers, peer int) {
		a.Peers[peer].Silent = "no answer"
		delete(a.Status, a.Peers[peer].Name)
	}
	for name, tt := range map[string]struct {
		change func(*Answers)
		want   []string // the findings, then the notes
	}{
		"healthy":           {func(*Answers) {}, nil},
		"a node is drained": {func(a *Answers) { a.Status["attic"] = warning(cause.CheckMembership) }, nil},
		"Docker and containerd are stopped elsewhere": {func(a *Answers) {
			a.Status["attic"], a.Status["server"] = warning(cause.CheckContainerd), warning(cause.DockerDown)
		}, []string{"error docker-down server on server", "warning containerd-down attic on attic"}},
		"a check that is no finding of Judge": {func(a *Answers) {
			a.Status["attic"] = []api.Check{{Name: api.CheckEncryption, State: api.Err}}
		}, []string{"error encryption attic on attic"}},
		"the server's agent is stopped": {func(a *Answers) {
			silence(a, 0)
			silence(a, 1)
			a.Status["home"] = warning(api.CheckLeader)
		}, []string{"error no-leader raft on home", "warning agent-down server on home", "node attic: no answer"}},
		"a machine is off": {func(a *Answers) {
			silence(a, 1)
			a.Peers[1].Closed, a.Status["home"], a.Status["attic"] = true, warning(cause.CheckNetwork), warning(cause.CheckNetwork)
		}, []string{"error peer-unreachable server on home"}},
		"a port fails, and counts once": {func(a *Answers) {
			dropped := &api.CheckFinding{Severity: api.SeverityError, Code: cause.PortDropped, Subject: "server:443/tcp"}
			a.Forwards = []api.PortForward{{Node: "server", TargetNode: "home", Problem: dropped}}
		}, []string{"error port-dropped server:443/tcp on server"}},
		"a service fails": {func(a *Answers) {
			crashed := &api.CheckFinding{Severity: api.SeverityError, Code: cause.ServiceCrashed, Subject: "shop/db", Node: "attic"}
			a.Services.Items = []api.ServiceInstance{{Node: "attic", Problem: crashed}}
		}, []string{"error service-crashed shop/db on attic"}},
		"an agent sends its status, but no services": {func(a *Answers) {
			a.Services.Silent = []api.SilentNode{{Node: "attic", Error: "timeout"}}
		}, []string{"the services on node attic: timeout"}},
	} {
		a := healthyAnswers()
		tt.change(&a)
		report := Survey(a)
		var got []string
		for _, f := range report.Items {
			got = append(got, f.Severity+" "+f.Code+" "+f.Subject+" on "+f.Node)
		}
		if diff := cmp.Diff(tt.want, append(got, report.Notes...)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
