package agent

import (
	"context"
	"slices"
)

// withdrawal says how a running container's resolv.conf and hosts change when its last endpoint is removed.
type withdrawal uint8

const (
	withdrawNothing withdrawal = iota
	// withdrawOwnLine removes the container's own entry from hosts, because another container may get the address.
	// resolv.conf stays mounted for a later endpoint, because some programs read it only once.
	withdrawOwnLine
	// withdrawResolvConf removes the container's own entry from hosts, and restores the original resolv.conf. The agent
	// does this if the container still has a network outside Stellar, because Stellar's DNS server does not answer
	// queries from that network.
	withdrawResolvConf
)

// beforeDetach updates resolv.conf and hosts in a running container and its sidecars if the container is about to lose
// its last endpoint.
func (m *mounter) beforeDetach(ctx context.Context, rec *record) {
	others := slices.ContainsFunc(m.c.shared.records, func(r *record) bool { return r != rec && r.endpoint != nil && m.c.isOwn(r) })
	if others || m.task.pid == 0 || !m.c.isOwn(rec) {
		return
	}
	what := withdrawOwnLine
	if m.c.secondary && !slices.ContainsFunc(m.c.order, (*record).attachable) {
		what = withdrawResolvConf
	}
	if !m.withdraw(ctx, what) {
		return
	}
	m.agent.mu.Lock()
	defer m.agent.mu.Unlock()
	m.c.shared.files, m.c.shared.withdrawn = nil, what
	m.queueSidecars()
}

// withdraw removes the running container's own entry from its hosts file. With withdrawResolvConf, it also restores the
// original resolv.conf. It reports whether it tried to change the files. A failure is only logged, because it must not
// prevent the detach.
func (m *mounter) withdraw(ctx context.Context, what withdrawal) bool {
	files := m.agent.cfg.NameFiles
	if files == nil || what == withdrawNothing || m.task.pid == 0 {
		return false
	}
	proc, err := m.agent.cfg.Network.OpenPID(m.task.pid, m.task.since)
	if err != nil {
		return false // the task has ended
	}
	defer func() { _ = proc.Close() }()
	m.c.mounted = mountKey{}
	n := Named{PID: m.task.pid, Exited: proc.Exited, Sidecar: m.c.choice.networkOf != "", choice: choice{Docker: m.c.choice.Docker}}
	if !n.Sidecar {
		n.Key = m.c.Key
	}
	if err := files.Withdraw(ctx, n, what == withdrawResolvConf); err != nil && !proc.Exited() {
		m.agent.log.Warn("cannot remove the endpoint from the container's resolv.conf and hosts", "container", m.c.Key, "err", err)
	}
	return true
}
