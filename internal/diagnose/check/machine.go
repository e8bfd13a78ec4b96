package check

import (
	"cmp"
	"fmt"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/base/versions"
)

const (
	// leastFree is how much room the data directory needs: a log of some thousand
	// entries, a snapshot beside it, and the journal.
	leastFree = 64 << 20
	// oldestKernel has pidfd_open, nft's inet family with NAT, and rp_filter by netlink.
	oldestKernel = "5.10"
	// oldestContainerd is the first of the versions that the events of this agent were
	// written for.
	oldestContainerd = "1.6"
	// oldestRuntime of runc and of crun has createRuntime hooks, by which stellar-runc
	// and nerdctl's own networks are served.
	oldestRuntime = "1.0"
)

// machine judges what is no part of the network.
func (j *judgement) machine() {
	m := j.f.Machine
	if versions.Older(m.Release, oldestKernel) {
		j.error(cause.Kernel, m.Release, fmt.Sprintf("the kernel is Linux %s, at least %s is needed", m.Release, oldestKernel), "install a newer kernel of the distribution")
	}
	j.kernelFeatures()
	j.disk()
	if m.DirProblem != "" && !m.ReadOnly { // chown would fail
		j.error(cause.DataDir, m.DataDir, m.DirProblem, hint.AsRoot("chown root:root "+m.DataDir, "chmod 700 "+m.DataDir).String())
	}
	for _, p := range m.Ports {
		by := "another program"
		if p.Process != "" {
			by = p.Process
		}
		j.error(cause.PortTaken, p.Address.String(), fmt.Sprintf("%s listens on %s, which the agent needs for %s", by, p.Address, p.Use),
			"stop that program; to find it: "+hint.AsRoot(fmt.Sprintf("ss -ltnp sport = :%d", p.Address.Port())).String())
	}
	for _, n := range m.Managers {
		name := map[string]string{cause.Networkd: "systemd-networkd", cause.NetworkManager: "NetworkManager"}[n.Code]
		j.warn(n.Code, name, name+" runs and "+n.Does, n.DropIn.install().Then(hint.Reload(name)).String())
	}
	j.connections()
	need := len(j.f.Endpoints) + len(j.f.Peers)
	if j.f.Routed { // permanent entries do not count
		need = len(j.f.Peers)
	}
	if m.NeighbourLimit > 0 && need*10 > m.NeighbourLimit*9 {
		j.warnFix(cause.NeighbourTable, "net.ipv4.neigh.default.gc_thresh3", fmt.Sprintf("the neighbour table is nearly full: %d containers and nodes, and a limit of %d entries", need, m.NeighbourLimit),
			cause.FixSysctl("net.ipv4.neigh.default.gc_thresh3", 16384))
	}
}

// hasBadDisk reports whether the agent cannot write to its data directory, or soon cannot.
func (m Machine) hasBadDisk() bool {
	isNearlyFull := m.FreeKnown && m.Free < leastFree
	return m.ReadOnly || m.NoInodes || isNearlyFull
}

// disk judges the file system of the data directory.
func (j *judgement) disk() {
	m := j.f.Machine
	const effect = "once it is full, new containers get no address"
	largest := func(flags string) string {
		return hint.AsRoot("du "+flags+" --max-depth=3 "+m.Mount).String() + " | sort -h | tail"
	}
	switch {
	case m.ReadOnly:
		remount := hint.AsRoot("mount -o remount,rw " + m.Mount).Then(hint.Restart(hint.Agent)).Then(hint.Restart(hint.DNSServer))
		j.error(cause.DataDir, m.DataDir, fmt.Sprintf("the file system of %s is read-only: new containers get no address", m.DataDir),
			fmt.Sprintf("%s | tail shows whether the disk has failed; if it is sound: %s", hint.AsRoot("dmesg"), remount))
	case m.FreeKnown && m.Free < leastFree:
		j.error(cause.DiskFull, m.DataDir, fmt.Sprintf("the file system of %s has %d MiB left, %d are needed; %s", m.DataDir, m.Free>>20, leastFree>>20, effect),
			"make room, and the agent goes on by itself; the largest directories: "+largest("-xh"))
	case m.NoInodes:
		j.error(cause.DiskFull, m.DataDir, fmt.Sprintf("the file system of %s has no free inode: the agent cannot create files", m.DataDir),
			"delete files, and the agent goes on by itself; the fullest directories: "+largest("--inodes -xh"))
	}
}

// connections judges how full the kernel's table of them is. In a full one it makes room
// for some, so that the count stays a little below the limit.
func (j *judgement) connections() {
	count, limit := j.f.Machine.Connections, j.f.Machine.ConnectionLimit
	if limit == 0 || count < limit/100*90 {
		return
	}
	does, say := "will be dropped soon", j.warnFix
	if count >= limit/100*98 {
		does, say = "are dropped", j.errorFix
	}
	say(cause.Connections, "net.netfilter.nf_conntrack_max", fmt.Sprintf("the conntrack table has %d of at most %d entries: new connections %s", count, limit, does),
		cause.FixSysctl("net.netfilter.nf_conntrack_max", int(4*limit)))
}

// daemons judges containerd and what the agent needs to hold programs.
func (j *judgement) daemons() {
	m := j.f.Machine
	c := m.Containerd
	if c.Down != "" {
		fix := cmp.Or(c.DockerFix, hint.Restart("containerd").String())
		j.warn(cause.ContainerdDown, c.Address, fmt.Sprintf("containerd does not answer at %s: %s; running containers keep their networks", c.Address, c.Down), fix)
	}
	if versions.Older(c.Version, oldestContainerd) {
		j.error(cause.ContainerdVersion, c.Version, fmt.Sprintf("containerd is %s, at least %s is needed", c.Version, oldestContainerd), "install a newer containerd")
	}
	for _, r := range m.Runtimes {
		switch {
		case r.Problem != "":
			j.error(cause.NoRuntime, r.Name, fmt.Sprintf("containerd's runtime %s %s: its containers cannot start", r.Name, r.Problem), "install the runtime in a directory of containerd's PATH")
		case r.Kind != "" && versions.Older(r.Version, oldestRuntime):
			j.error(cause.NoRuntime, r.Name, fmt.Sprintf("containerd's runtime %s is %s %s, at least %s is needed", r.Name, r.Kind, r.Version, oldestRuntime), "install a newer "+r.Kind)
		}
	}
	j.ptrace()
}
