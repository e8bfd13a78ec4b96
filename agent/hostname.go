package agent

import (
	"slices"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
)

// A container whose spec has no host name, as after `ctr run`, inherits the machine's. Programs such as RabbitMQ
// announce their host name to their peers, so the agent gives such a container a name that leads to it.

// maxHostname is the kernel's limit for a host name, in bytes.
const maxHostname = 64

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
