package agent

import (
	"context"
	"slices"
	"time"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
)

// A container whose spec has no host name, as after `ctr run`, inherits the machine's. Programs such as RabbitMQ
// announce their host name to their peers, so the agent gives such a container a name that leads to it. The agent sets the
// name in each task before its program starts. It also stores the name in the spec, for tasks that start without it.

// maxHostname is the kernel's limit for a host name, in bytes.
const maxHostname = 64

const (
	// storeHostnameDelay keeps the write to containerd's database out of the container's start, and spares it for a container
	// that is removed at once.
	storeHostnameDelay = time.Second
	// storeHostnameRetry is the pause after a failed write.
	storeHostnameRetry = time.Minute
)

// taskHostname is the host name of one task of a container whose spec has none.
type taskHostname struct {
	pid  int
	ns   netsetup.NSID
	name string // empty if it could not be read
	// isGiven is true if name is the one that the agent gives, and false if the task has kept the machine's name.
	isGiven bool
}

// nameTask returns the host name of a task whose spec has none. It first sets that name, if the task has a UTS namespace
// of its own and has not started its program. owner identifies the endpoint that the task uses.
//
// The result is zero if the engine has set the host name.
func (m *mounter) nameTask(rec *record, proc Process, owner ipam.Owner) taskHostname {
	if m.c.hostname != "" || m.c.choice.Docker != nil {
		return taskHostname{}
	}
	if last := m.c.taskHostname; last.pid == proc.PID() && last.ns == proc.ID() && !m.hint.repair {
		return last
	}
	wanted := m.wantedHostname(rec, owner)
	name, err := m.agent.cfg.NameFiles.Hostname(proc, wanted)
	if err != nil && !proc.Exited() {
		m.agent.log.Warn("container keeps the machine's host name", "container", m.c.Key, "err", err)
	}
	if !labels.ValidName(name) || name == "localhost" {
		name = ""
	}
	m.c.taskHostname = taskHostname{pid: proc.PID(), ns: proc.ID(), name: name, isGiven: name == wanted}
	return m.c.taskHostname
}

// wantedHostname returns the first name of the task's endpoint that the kernel accepts as a host name. It returns "" if
// there is none, or if the task shares its UTS namespace.
func (m *mounter) wantedHostname(rec *record, owner ipam.Owner) string {
	if !m.c.newUTS {
		return ""
	}
	names := m.c.ownNames(rec)
	if owner != rec.owner { // DNS has only the names of the container that owns a shared endpoint.
		names = m.agent.mountedNames(owner)
	}
	if i := slices.IndexFunc(names, func(name string) bool { return len(name) <= maxHostname }); i >= 0 {
		return names[i]
	}
	return ""
}

// hostnameForSpec returns the host name that the container's next task would get from the agent, or "" if it would get
// none. While that is not known, it returns the stored name.
func (m *mounter) hostnameForSpec(rec *record) string {
	c := m.c
	switch {
	case m.agent.cfg.NameFiles == nil || c.hostname != "" || c.choice.Docker != nil:
		return ""
	case c.shared.evaluated.refused != nil: // A mistyped label must not change where a program keeps its data.
		return c.storedHostname
	case rec.config == nil:
		return ""
	case !c.nsByPath:
		return m.wantedHostname(rec, rec.owner)
	case c.taskHostname.isGiven: // Only a task shows whose endpoint the container uses.
		return c.taskHostname.name
	}
	return c.storedHostname
}

// storeHostname starts a goroutine that brings the host name in the container's spec up to date, unless it is. A worker
// must not wait for that write, because the container's next task may be held meanwhile.
func (m *mounter) storeHostname(ctx context.Context, rec *record) {
	a, c, name := m.agent, m.c, m.hostnameForSpec(rec)
	if a.cfg.StoreHostname == nil || name == c.storedHostname {
		return
	}
	a.mu.Lock()
	isBusy, created := c.shared.storesHostname, c.shared.created
	c.shared.storesHostname = true
	a.mu.Unlock()
	if isBusy {
		return
	}
	a.watchers.Go(func() {
		chans.Sleep(ctx, storeHostnameDelay)
		if err := a.cfg.StoreHostname(ctx, c.Key, created, name); err != nil && ctx.Err() == nil {
			a.log.Warn("cannot store the host name in the container's spec, will retry", "container", c.Key, "err", err)
			chans.Sleep(ctx, storeHostnameRetry)
		}
		a.mu.Lock()
		c.shared.storesHostname = false
		isCurrent := a.containers[c.subject] == c
		a.mu.Unlock()
		if isCurrent { // The name may have changed meanwhile.
			a.queue.add(c.subject)
		}
	})
}

// mountedNames returns the names in the hosts file of the container that has an endpoint, or nil.
func (a *Agent) mountedNames(owner ipam.Owner) []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	if c := a.containers[subjectOf(owner)]; c != nil && c.shared.files != nil {
		return c.shared.files.Names
	}
	return nil
}

// addTo makes the task's host name resolve to the container's own address, even if that name is the machine's.
func (h taskHostname) addTo(n *Named) {
	if h.name != "" && !slices.Contains(n.Names, h.name) {
		n.Names = append(n.Names, h.name)
	}
	if h.isGiven {
		n.FullHostname = h.name
	}
}
