package agent

import (
	"context"
	"slices"
)

// nameFilesWithdrawer is an optional part of NameFiles.
type nameFilesWithdrawer interface {
	// Withdraw removes the process's own line from hosts; with unmount, it gets its own resolv.conf
	// back. The caller sets only n.PID, n.Exited, n.Sidecar, n.Docker and n.Key; n.Key is zero for a sidecar. Withdraw is
	// idempotent and blocks for a few seconds at most.
	Withdraw(ctx context.Context, n Named, unmount bool) error
}

// withdrawal is what a running container loses of its files with its last endpoint.
type withdrawal uint8

const (
	withdrawNothing withdrawal = iota
	// withdrawOwnLine: the address in hosts may become another container's. resolv.conf stays for the
	// next endpoint, because some programs read it only once.
	withdrawOwnLine
	// withdrawResolvConf also unmounts resolv.conf. The container has another network, from which
	// Stellar's DNS server answers no queries.
	withdrawResolvConf
)

// beforeDetach prepares the files of the container and its sidecars for the removal of the record's
// endpoint, if that is the last one of a running task.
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

// withdraw changes the files of the present task, and reports whether there is one. A failure is
// only logged: it must not keep the container in a network.
func (m *mounter) withdraw(ctx context.Context, what withdrawal) bool {
	files, ok := m.agent.cfg.NameFiles.(nameFilesWithdrawer)
	if !ok || what == withdrawNothing || m.task.pid == 0 {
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
