package agent

import (
	"strings"
	"testing"

	"stellar.io/stellar/events"
)

func TestSandboxRuntimesAreRejected(t *testing.T) {
	t.Parallel()
	const runc = "io.containerd.runc.v2"
	for _, tt := range []struct {
		shim, binary string
		rejected     bool
	}{
		{runc, "", false},
		{runc, "crun", false},
		{runc, "/usr/bin/stellar-runc", false},
		{runc, "/opt/kata/bin/runc", false},
		{"/opt/runsc/containerd-shim-runc-v2", "", false},
		{"", "", false},
		{"io.containerd.runsc.v1", "", true},
		{"io.containerd.kata-qemu.v2", "", true},
		{"io.containerd.run.kata.v2", "", true},
		{"/usr/bin/containerd-shim-runsc-v1", "", true},
		{runc, "runsc", true},
		{runc, "/usr/local/bin/runsc", true},
		{runc, "/usr/bin/stellar-runsc", true},
		{runc, "/var/lib/docker/runtimes/runsc.3N1GB1X4", true},
		{runc, "/var/lib/docker/runtimes/gvisor.3N1GB1X4", true},
		{runc, "kata-runtime", true},
	} {
		got := unattachable(&events.Container{Runtime: tt.shim, RuntimeBinary: tt.binary})
		if (got != nil) != tt.rejected {
			t.Errorf("%+v: got the rejection %v", tt, got)
		} else if got != nil && !strings.Contains(got.Reason, tt.binary) {
			t.Errorf("%+v: the reason %q does not name the binary", tt, got.Reason)
		}
	}
}
