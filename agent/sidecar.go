package agent

import (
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

func (m *mounter) isSidecar(rec *record) bool {
	return m.agent.cfg.NameFiles != nil && m.c.choice.networkOf != "" && rec.config == nil && rec.refused == nil && !m.c.choice.declined
}

// queueSidecars queues the container's sidecars. The caller holds the agent's lock.
func (m *mounter) queueSidecars() {
	if (m.c.choice.ClientResolvConf || m.c.choice.ClientHosts) && m.c.choice.networkOf == "" {
		m.agent.addSidecarsOf(m.c)
	}
}

// addSidecarsOf queues the containers that join the owner's network. The caller holds the agent's lock.
func (a *Agent) addSidecarsOf(owner *container) {
	a.addEach(func(c *container) bool { return c.shared.networkOf == owner.ID && c.Namespace == owner.Namespace })
}

// networkOwner returns the container whose network c joins, nil if it is not known. The
// caller holds the agent's lock.
func (a *Agent) networkOwner(c *container) *container {
	return a.containers[subject{Key: events.Key{Namespace: c.Namespace, ID: c.shared.networkOf}}]
}

// sharedWithdrawal returns what the container whose network this one joins has lost of its files.
func (m *mounter) sharedWithdrawal() withdrawal {
	m.agent.mu.Lock()
	defer m.agent.mu.Unlock()
	if c := m.agent.networkOwner(m.c); c != nil {
		return c.shared.withdrawn
	}
	return withdrawNothing
}

// sharedFiles returns the files of the container whose network this one joins, adjusted to this
// one's mounts; nil if that container has none of ours.
func (m *mounter) sharedFiles() *mountedFiles {
	m.agent.mu.Lock()
	defer m.agent.mu.Unlock()
	c := m.agent.networkOwner(m.c)
	if c == nil || c.shared.files == nil {
		return nil
	}
	files := *c.shared.files
	files.ClientResolvConf, files.ClientHosts, files.UserRoot = m.c.choice.ClientResolvConf, m.c.choice.ClientHosts, m.c.choice.UserRoot
	files.Sidecar = true
	return &files
}
