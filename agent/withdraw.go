package agent

import (
	"context"
	"slices"
)

// nameFilesWithdrawer is an optional part of NameFiles.
type nameFilesWithdrawer interface {
	// Withdraw removes the process's own line from hosts; with unmount, it gets its own resolv.conf
	// back. Of n only PID and Exited are set. It is idempotent and blocks for a second at most.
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

// withdrawFiles prepares the files of the container and its sidecars for the removal of the record's
// endpoint, if that is the last one of a running task.
func (j *job) withdrawFiles(ctx context.Context) {
	others := slices.ContainsFunc(j.records, func(r *record) bool { return r != j.record && r.endpoint != nil && j.isOwn(r) })
	if others || j.pid == 0 || !j.isOwn(j.record) {
		return
	}
	what := withdrawOwnLine
	if j.secondary && !slices.ContainsFunc(j.order, (*record).attachable) {
		what = withdrawResolvConf
	}
	if !j.withdraw(ctx, what) {
		return
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.files, j.withdrawn = nil, what
	j.queueSidecars()
}

// withdraw changes the files of the present task, and reports whether there is one. A failure is
// only logged: it must not keep the container in a network.
func (j *job) withdraw(ctx context.Context, what withdrawal) bool {
	files, ok := j.cfg.NameFiles.(nameFilesWithdrawer)
	if !ok || what == withdrawNothing || j.pid == 0 {
		return false
	}
	proc, err := j.cfg.Network.OpenPID(j.pid, j.since)
	if err != nil {
		return false // the task has ended
	}
	defer func() { _ = proc.Close() }()
	j.named = named{}
	if err := files.Withdraw(ctx, Named{PID: j.pid, Exited: proc.Exited}, what == withdrawResolvConf); err != nil && !proc.Exited() {
		j.log.Warn("cannot remove the endpoint from the container's resolv.conf and hosts", "container", j.Key, "err", err)
	}
	return true
}
