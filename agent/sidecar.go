package agent

import (
	"context"

	"stellar.io/stellar/events"
	"stellar.io/stellar/netsetup"
)

// A sidecar is a container of `nerdctl run --network container:ID` that asks for no network of
// its own. nerdctl mounts that container's resolv.conf and hosts in it, but the agent's mounts
// over them exist in one mount namespace only, so the sidecar needs the same ones.

// mountedFiles describes the files of a container, without its process. It is immutable.
type mountedFiles struct {
	Named
	ns netsetup.NSID
}

func (j *job) isSidecar() bool {
	return j.cfg.NameFiles != nil && j.choice.networkOf != "" && j.wish == nil && j.refused == nil && !j.choice.declined
}

// queueSidecars queues the container's sidecars. The caller holds the agent's lock.
func (j *job) queueSidecars() {
	if (j.choice.ClientResolvConf || j.choice.ClientHosts) && j.choice.networkOf == "" {
		j.addEach(func(c *container) bool { return c.networkOf == j.ID && c.Namespace == j.Namespace })
	}
}

// networkOwner returns the container whose network this one joins, nil if it is not known. The
// caller holds the agent's lock.
func (j *job) networkOwner() *container {
	return j.containers[subject{Key: events.Key{Namespace: j.Namespace, ID: j.choice.networkOf}}]
}

// sharedWithdrawal returns what the container whose network this one joins has lost of its files.
func (j *job) sharedWithdrawal() withdrawal {
	j.mu.Lock()
	defer j.mu.Unlock()
	if c := j.networkOwner(); c != nil {
		return c.withdrawn
	}
	return withdrawNothing
}

// sharedFiles returns the files of the container whose network this one joins, adjusted to this
// one's mounts; nil if that container has none of ours.
func (j *job) sharedFiles() *mountedFiles {
	j.mu.Lock()
	defer j.mu.Unlock()
	c := j.networkOwner()
	if c == nil || c.files == nil {
		return nil
	}
	files := *c.files
	files.ClientResolvConf, files.ClientHosts, files.UserRoot = j.choice.ClientResolvConf, j.choice.ClientHosts, j.choice.UserRoot
	return &files
}

// serveSidecar mounts the sidecar's files, and holds its program until then.
func (j *job) serveSidecar(ctx context.Context) {
	files := j.sharedFiles()
	if j.cfg.Hold != nil {
		if files == nil || !j.absent.IsZero() {
			j.cfg.Hold.Disarm(j.Key)
		} else {
			j.arm()
		}
	}
	if files == nil {
		j.withdraw(ctx, j.sharedWithdrawal())
	}
	if files == nil || j.pid == 0 {
		return
	}
	// After a restart of the other container, the sidecar is in a namespace without an endpoint.
	if j.openTask(j.pidSeen) == nil && j.ns.ID() == files.ns && !j.mount(ctx, j.ns, files.Named) {
		return
	}
	if j.cfg.Hold != nil {
		j.cfg.Hold.Release(j.Key, j.pid)
	}
}
