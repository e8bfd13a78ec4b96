//go:build release

package integration

import (
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx/faultfs"
)

// TestFaultDiskAlone: one node alone has nobody to go on without it: it waits for its
// disk, loses nothing over losses of power, and leads again without a restart.
func TestFaultDiskAlone(t *testing.T) {
	b := startDisks(t, 1)
	b.load()
	for _, survives := range []float64{0, 0.5, 1} {
		b.cutPower(b.nodes, survives)
	}
	b.spoil(b.nodes, func(d *faultfs.Disk) { d.FailWrites(syscall.ENOSPC) }, "no space left")
	b.spoil(b.nodes, func(d *faultfs.Disk) { d.FailWrites(syscall.EROFS) }, "read-only")
	b.spoil(b.nodes, func(d *faultfs.Disk) { d.FailSyncs(syscall.EIO) }, "input/output error")
	b.spoil(b.nodes, (*faultfs.Disk).Hang, "has not answered")
	b.finish()
}
