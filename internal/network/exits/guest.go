package exits

import (
	"fmt"

	"stellar.io/stellar/internal/linux/exitroute"
)

// A round finds the containers of networks with an exit by their interfaces, which is too late for a program that sends
// at once. So the agent announces each such container while it holds the container's program.

// Confine implements agent.Exits. It never waits for dockerd.
func (k *Keeper) Confine(container string, pid int, networks []string) (err error) {
	var changed bool
	switch {
	case !k.hasExit(networks):
		changed = k.lock.Forget(container)
	case pid != 0:
		changed, err = k.lock.Expect(container, fmt.Sprintf("/proc/%d/ns/net", pid), networks)
	}
	if changed {
		k.Changed()
	}
	return err
}

// Admit implements agent.Exits. It runs no round, because a round may wait for dockerd, which does not answer while it
// starts its containers at boot.
func (k *Keeper) Admit(networks []string) {
	if k.hasExit(networks) {
		_ = k.lock.Refresh() // The container stays blocked, and the next round repeats the work and reports its error.
		k.Changed()
	}
}

func (k *Keeper) hasExit(networks []string) bool {
	return k.State().Spec.TreatmentIn(networks) != exitroute.Direct
}
