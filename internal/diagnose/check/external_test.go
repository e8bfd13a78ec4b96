package check

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
)

func TestExternalServiceExplainsItsPort(t *testing.T) {
	t.Parallel()
	service := api.CheckFinding{Severity: api.SeverityError, Code: cause.DeviceSilent, Node: "home", Subject: "nas", Message: "external service nas: it is off"}
	itsPort := api.CheckFinding{Severity: api.SeverityError, Code: cause.DeviceSilent, Node: "server", Origin: "nas", Message: "port 80/tcp leads nowhere"}
	otherPort := api.CheckFinding{Severity: api.SeverityError, Code: cause.PortSilent, Node: "server", Message: "port 81/tcp of node server: a probe fails"}
	got := WithExternal(api.CheckReport{Items: []api.CheckFinding{otherPort, itsPort}}, []api.CheckFinding{service})
	if diff := cmp.Diff([]api.CheckFinding{otherPort, service}, got.Items); diff != "" {
		t.Error(diff)
	}
}
