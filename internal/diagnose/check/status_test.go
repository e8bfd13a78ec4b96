package check

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
)

// TestStatusChecksBecomeFindings also requires that a finding has the problem and the fix of its check, each once.
func TestStatusChecksBecomeFindings(t *testing.T) {
	t.Parallel()
	node, subnet := healthy().Node, healthy().Subnet.String()
	for _, tt := range []struct {
		check                   string
		state                   api.CheckState
		severity, code, subject string // empty if the check is no finding
	}{
		{cause.CheckHold, api.Warn, "", "", ""},
		{cause.CheckClusterJoin, api.Err, api.SeverityError, cause.CheckClusterJoin, cause.CheckClusterJoin},
		{cause.CheckAddresses, api.Warn, "", "", ""},
		{cause.CheckAddresses, api.Err, api.SeverityError, cause.SubnetFull, subnet},
		{cause.Quorum, api.Warn, api.SeverityWarning, cause.Quorum, "raft"},
		{cause.Kernel, api.Err, api.SeverityError, cause.Kernel, node},
		{cause.NetworkFailed, api.Err, api.SeverityError, cause.NetworkFailed, node},
		{cause.Unencrypted, api.Warn, api.SeverityError, cause.Unencrypted, node},
		{cause.NetworkFull, api.Warn, api.SeverityWarning, cause.NetworkFull, node},
		{cause.FastPath, api.Warn, api.SeverityWarning, cause.FastPath, node},
		{cause.DockerDown, api.Warn, api.SeverityError, cause.DockerDown, node},
		{cause.DockerHealth, api.Warn, api.SeverityWarning, cause.DockerHealth, node},
		{cause.FastPath, api.OK, "", "", ""},
		{cause.Discovery, api.OK, "", "", ""},
		{api.CheckEncryption, api.Err, "", "", ""},
		{api.CheckIPv6, api.Err, "", "", ""},
	} {
		f := healthy()
		f.Status = []api.Check{api.Check{Name: tt.check, State: tt.state, Reason: "the problem"}.WithFix("the fix")}
		var want []api.CheckFinding
		if tt.code != "" {
			want = []api.CheckFinding{{Node: node, Severity: tt.severity, Code: tt.code, Subject: tt.subject, Message: "the problem", Mend: "the fix"}}
		}
		if diff := cmp.Diff(want, Judge(f)); diff != "" {
			t.Errorf("%s in the state %s (-want +got):\n%s", tt.check, tt.state, diff)
		}
	}
}
