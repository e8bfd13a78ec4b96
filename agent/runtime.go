package agent

import (
	"path"
	"slices"
	"strings"

	"stellar.io/stellar/events"
)

// sandboxPrefixes begin the names of gVisor's and Kata's programs. These runtimes have a network stack of their own, which
// does not see an interface that the agent adds. A prefix also matches variants such as kata-qemu, and Docker's wrapper
// script runsc.HASH for a runtime with arguments.
var sandboxPrefixes = []string{"runsc", "gvisor", "kata"}

// sandboxRuntime returns the shim or the binary by which the container has chosen gVisor or Kata. It returns "" for any
// other runtime.
func sandboxRuntime(c *events.Container) string {
	binary := strings.TrimPrefix(path.Base(c.RuntimeBinary), "stellar-") // stellar-runsc wraps runsc.
	switch {
	case isSandbox(shimName(c.Runtime)):
		return c.Runtime
	case isSandbox(binary):
		return c.RuntimeBinary
	}
	return ""
}

func isSandbox(program string) bool {
	return slices.ContainsFunc(sandboxPrefixes, func(prefix string) bool { return strings.HasPrefix(program, prefix) })
}

// shimName returns what follows "containerd-shim-" in the name of a runtime's shim. containerd takes either the shim's
// path, or a name whose last two parts select the shim: io.containerd.run.kata.v2 is containerd-shim-kata-v2.
func shimName(runtime string) string {
	if path.IsAbs(runtime) {
		return strings.TrimPrefix(path.Base(runtime), "containerd-shim-")
	}
	parts := strings.Split(runtime, ".")
	return strings.Join(parts[max(0, len(parts)-2):], "-")
}
