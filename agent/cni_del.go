package agent

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/base/pendingdel"
	"stellar.io/stellar/netsetup"
)

const (
	// pendingDelDir is below Config.Dir.
	pendingDelDir = "pending-del"
	// pendingDelTimeout bounds how long ADDs wait for the pending DELs. Workers go on with a DEL that takes longer.
	pendingDelTimeout = 2 * time.Second
)

// Del is CNI's DEL, and is idempotent. It removes the interface. A container of containerd keeps its address until it
// is deleted, and any other attachment releases its address. found is false if there was no such attachment.
//
// A DEL that names no namespace changes nothing while the container's task runs. nerdctl sends such a DEL before every
// signal, whether or not the signal ends the task. The interface and the ports then go when the task exits.
func (a *Agent) Del(ctx context.Context, r Request) (found bool, err error) {
	if err := a.waitAdopted(ctx); err != nil {
		return false, err
	}
	for _, had := range a.requests.list(r.same) {
		found = true
		if err := a.delRequest(ctx, r, had); err != nil {
			return true, err
		}
	}
	return found, nil
}

// delRequest applies the DEL del to the stored request had.
func (a *Agent) delRequest(ctx context.Context, del, had Request) error {
	if del.NetNS == "" {
		if runs, err := a.taskRuns(ctx, had); runs || err != nil {
			return err
		}
	}
	return a.takeDown(ctx, had)
}

// taskRuns reports whether the process for which a CNI client has made r still runs. The kernel is asked instead of
// containerd, which does not answer for a task whose hook waits for a DEL.
func (a *Agent) taskRuns(ctx context.Context, r Request) (bool, error) {
	process := processNS.FindStringSubmatch(r.NetNS)
	if process == nil || r.Down {
		return false, nil
	}
	pid, _ := strconv.Atoi(process[1]) // A number that is too large names no process.
	ns, err := a.cfg.Network.OpenPID(pid, a.now())
	if taskGone(err) || errors.Is(err, netsetup.ErrHostNamespace) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	defer ns.Close()
	if r.IPAMOnly { // The interface belongs to another plugin.
		return true, nil
	}
	// Another container may have got the PID, so the namespace must have the request's interface.
	all, err := ns.Endpoints(ctx)
	if ns.Exited() {
		return false, nil
	}
	return slices.ContainsFunc(all, func(e netsetup.Endpoint) bool {
		return subjectOf(e.Owner) == r.subject() && e.Owner.Interface == r.Ifname
	}), err
}

// finishPendingDels carries out the DELs that the plugins have queued while no agent ran, and then admits ADDs.
func (a *Agent) finishPendingDels(ctx context.Context) {
	defer close(a.pendingDelsDone)
	queue := a.cfg.PendingDels
	if queue == "" {
		return
	}
	if err := queue.Persist(filepath.Join(a.cfg.Dir, pendingDelDir)); err != nil && !atomicfile.Unwritable(err) {
		a.log.Warn("a reboot loses the CNI DELs that arrive while the agent is stopped", "err", err)
	}
	all, err := queue.List()
	if err != nil {
		a.log.Warn("cannot read all pending CNI DELs", "err", err)
	}
	ctx, cancel := context.WithTimeout(ctx, pendingDelTimeout)
	defer cancel()
	var dels sync.WaitGroup
	for _, d := range all {
		dels.Go(func() {
			if err := a.finishPendingDel(ctx, d); err != nil {
				a.log.Warn("a pending CNI DEL is not finished, will retry", "network", d.Network, "container", d.ContainerID, "err", err)
			}
		})
	}
	dels.Wait()
}

func (a *Agent) finishPendingDel(ctx context.Context, d pendingdel.Del) error {
	del := Request{Network: d.Network, ContainerID: d.ContainerID, Ifname: d.Ifname, NetNS: d.NetNS, IPAMOnly: d.IPAMOnly}
	for _, had := range a.requests.list(del.same) {
		// A container's interface ends with its task. Only a DEL for the present namespace has more to do, and any
		// other would wait in vain for a containerd that starts after the agent.
		namesPresentNamespace := del.NetNS != "" && del.NetNS == had.NetNS
		if !had.subject().isAttachment() && !namesPresentNamespace {
			continue
		}
		if err := a.delRequest(ctx, del, had); err != nil {
			return err
		}
	}
	return a.cfg.PendingDels.Remove(d)
}
