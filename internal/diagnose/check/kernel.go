package check

import (
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/linux/feature"
)

// wantsFeature reports whether `stellar check` should test the kernel for the given feature.
func (f Facts) wantsFeature(candidate feature.Feature) bool {
	switch candidate {
	case feature.BPF:
		return f.Machine.FastPath
	case feature.WireGuard: // A cluster member needs no probe, because Facts.Tunnels already reports missing WireGuard.
		_, hasDevice := f.Link(f.Machine.TunnelInterface)
		return !f.Member && !hasDevice
	}
	return true
}

// isAdvisory reports whether a missing feature is worth only a note, because nothing is known to use it.
func (f Facts) isAdvisory(m feature.Missing) bool {
	return m.Need == feature.OnDemand || m.Need == feature.InBridgeMode && f.Routed
}

// KernelAdvice returns a note for each missing kernel feature that does not merit a warning or an error.
func (f Facts) KernelAdvice() (advice []string) {
	for _, m := range f.Machine.Missing {
		if f.isAdvisory(m) {
			advice = append(advice, "on node "+f.Node+", "+m.Error()+cause.FixSeparator+feature.Remedy(f.Machine.InContainer, m))
		}
	}
	return advice
}

// kernelFeatures reports the features that the kernel lacks or refuses.
func (j *judgement) kernelFeatures() {
	inContainer := j.f.Machine.InContainer
	for _, m := range j.f.Machine.Missing {
		remedy := feature.Remedy(inContainer, m)
		switch {
		case j.f.isAdvisory(m):
		case m.Feature == feature.BPF:
			j.warn(cause.FastPath, j.f.Node, "all traffic takes the ordinary path: "+m.Error(), "switch the fast path off: "+hint.SetConfig("fast-path", "false").String())
		case m.Essential(j.f.Routed):
			j.error(cause.Kernel, m.Name, m.Error(), remedy)
		default:
			j.warn(cause.Kernel, m.Name, m.Error(), remedy)
		}
	}
}

// ptrace warns if the agent cannot use ptrace. The agent needs it to pause a container's program until the container's
// network is up.
func (j *judgement) ptrace() {
	m := j.f.Machine
	if m.Ptrace == "" || m.HoldOff {
		return
	}
	remedy := "give the agent CAP_SYS_PTRACE"
	if m.InContainer {
		remedy += ", and allow ptrace for this container on its host"
	}
	j.warn(cause.Ptrace, "ptrace", m.Ptrace+": a program may start before its network is up", remedy)
}
