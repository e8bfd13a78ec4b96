package agent

import (
	"stellar.io/stellar/events"
	"stellar.io/stellar/netsetup"
)

// A sidecar is a container that was started with `nerdctl run --network container:ID` and requests no network of its
// own. nerdctl gives it the main container's original resolv.conf and hosts. The agent's replacements are visible only
// in the main container's mount namespace, so the agent must mount them in the sidecar too.

// mountedFiles describes the resolv.conf and hosts that are mounted in a container. It refers to no process, and is immutable.
type mountedFiles struct {
	Named
	ns netsetup.NSID
}

func (m *mounter) isSidecar(rec *record) bool {
	if m.agent.cfg.NameFiles == nil || m.c.choice.networkOf == "" {
		return false
	}
	requestsNetwork := rec.config != nil || rec.refused != nil
	return !requestsNetwork && !m.c.choice.declined
}

// queueSidecars queues the container's sidecars. The caller holds the agent's lock.
func (m *mounter) queueSidecars() {
	if (m.c.choice.ClientResolvConf || m.c.choice.ClientHosts) && m.c.choice.networkOf == "" {
		m.agent.addSidecarsOf(m.c)
	}
}

// addSidecarsOf queues the containers that join the owner's network. The caller holds the agent's lock.
func (a *Agent) addSidecarsOf(owner *container) {
	a.addEach(func(c *container) bool { return c.isSidecarOf(owner) })
}

// isSidecarOf reports whether c joins the owner's network. The caller holds the agent's lock.
func (c *container) isSidecarOf(owner *container) bool {
	return c.shared.networkOf == owner.ID && c.Namespace == owner.Namespace
}

// networkOwner returns the container whose network c shares, or nil if that container is unknown. The caller holds the
// agent's lock.
func (a *Agent) networkOwner(c *container) *container {
	return a.containers[subject{Key: events.Key{Namespace: c.Namespace, ID: c.shared.networkOf}}]
}

// sharedWithdrawal returns what must be undone in this sidecar's resolv.conf and hosts. When the main container loses
// its last endpoint, the agent withdraws Stellar's settings from that container's files. The sidecar needs the same
// change, because it shares the network.
func (m *mounter) sharedWithdrawal() withdrawal {
	m.agent.mu.Lock()
	defer m.agent.mu.Unlock()
	if c := m.agent.networkOwner(m.c); c != nil {
		return c.shared.withdrawn
	}
	return withdrawNothing
}

// sharedFiles returns the resolv.conf and hosts of this sidecar's main container, adjusted to the sidecar's mounts. It
// returns nil if the agent has mounted no files in the main container.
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
