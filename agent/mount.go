package agent

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
)

// mounter mounts and unmounts Stellar's resolv.conf and hosts in a container's task. It maintains container.mounted and
// containerShared.files.
type mounter struct {
	agent *Agent
	c     *container
	task  *task
	hint  hint

	timedOut bool // The last mount of this pass has timed out, so the queue must retry the container.
}

// mountKey holds the values that determine a container's resolv.conf and hosts. The agent does not mount the files
// again as long as the key is unchanged.
type mountKey struct {
	pid          int
	ns           netsetup.NSID
	addr         netip.Addr
	names        string
	foreignPeers bool
	docker       string // the container's Docker peers and links and, for a stray copy, its addresses
}

// mountCurrent mounts resolv.conf and hosts in the running task, if the task has an endpoint or shares another
// container's endpoint.
func (m *mounter) mountCurrent(ctx context.Context, rec *record) (done bool) {
	switch {
	case rec.shared.shown.isUp() && rec.proc != nil:
		return m.mountFor(ctx, rec, rec.proc, rec.owner, rec.shared.shown.Address)
	case rec.shared.shown.State == StateShared && m.task.ns != nil && rec.host != nil:
		return m.mountFor(ctx, rec, m.task.ns, rec.host.Owner, rec.host.Addr)
	}
	m.noteFiles(nil, ResolvConf{})
	m.c.mounted = mountKey{}
	return true
}

// mountFor mounts Stellar's resolv.conf and hosts in the container that runs proc, and gives it a host name if it has
// none. owner and addr identify the endpoint that the container uses.
//
// It returns false if it is too early to mount, because the runtime has not yet switched proc to the container's root
// file system. In that case the caller must not let the container's program start.
func (m *mounter) mountFor(ctx context.Context, rec *record, proc Process, owner ipam.Owner, addr netip.Addr) (done bool) {
	if m.agent.cfg.NameFiles == nil || m.c.isAttachment() || rec.config == nil {
		return true
	}
	hostname := m.nameTask(rec, proc, owner)
	if rec.config.OwnDNS {
		if m.c.mounted.pid != proc.PID() { // If the label was added after the mount, the files stay mounted.
			m.noteFiles(nil, ResolvConf{State: ResolvConfOwn, Reason: "the container has the label " + labels.DNS + "=false"})
		}
		return true
	}
	n := Named{Key: m.c.Key, Network: rec.config.Network, Addr: addr, Names: m.c.ownNames(rec), DockerLinks: m.c.attachedDockerLinks(), choice: m.c.choice}
	n.FullHostname = rec.config.FullHostname
	hostname.addTo(&n)
	if len(rec.config.Resolvers) > 0 && n.Docker == nil {
		n.OwnResolver = false // Stellar's DNS server forwards to these resolvers, which replace those of nerdctl.toml.
	}
	if m.c.choice.networkOf != "" {
		if files := m.sharedFiles(); files != nil {
			return m.mount(ctx, proc, files.Named)
		}
		n.ClientResolvConf, n.ClientHosts = false, false // These files belong to the container whose network is shared.
	}
	if lease, ok := m.agent.cfg.Leases.Lookup(owner); ok && lease.Network != "" {
		n.Network = lease.Network
	}
	for _, network := range m.c.choice.cniNetworks {
		n.ClientPeers = true
		n.ForeignPeers = n.ForeignPeers || !slices.ContainsFunc(m.c.requested, func(r Request) bool { return r.Network == network })
	}
	return m.mount(ctx, proc, n)
}

// mount mounts the files that n describes. Its result has the same meaning as in mountFor.
func (m *mounter) mount(ctx context.Context, proc Process, n Named) (done bool) {
	now := mountKey{proc.PID(), proc.ID(), n.Addr, strings.Join(n.Names, " "), n.ForeignPeers, fmt.Sprint(n.dockerPeers(), n.DockerLinks)}
	if n.Stray && n.Docker != nil {
		now.docker += fmt.Sprint(n.Docker.Addresses)
	}
	if m.c.mounted == now && !m.hint.repair {
		return true
	}
	files := &mountedFiles{n, now.ns}
	n.PID, n.Exited = now.pid, proc.Exited
	conf, err := m.agent.cfg.NameFiles.Mount(ctx, n)
	if conf.State == "" && err != nil {
		// The mount may have failed only because the runtime is still setting up the root file system. If so, try again
		// later. The setup may be unfinished if the program has not started and one of these is true:
		//   - A client, such as the CNI plugin, is calling the agent as part of creating this task.
		//   - The task has not been announced yet, either by a containerd event or by Agent.Held.
		if client, _ := m.agent.waiting(m.c.subject); proc.Parked() && (client.pid == now.pid || m.hint.pid != now.pid) {
			return false
		}
		conf = ResolvConf{State: ResolvConfFailed, Reason: err.Error()}
	}
	m.c.mounted, m.timedOut = now, errors.Is(err, context.DeadlineExceeded)
	if m.timedOut {
		m.c.mounted = mountKey{} // The state of the files is unknown, so the next pass must mount them again.
	}
	if proc.Exited() {
		return true
	}
	m.noteFiles(files, conf)
	switch {
	case conf.State == ResolvConfFailed:
		m.agent.log.Warn("container keeps its own resolv.conf and hosts", "container", m.c.Key, "err", conf.Reason)
	case err != nil:
		m.agent.log.Warn("container keeps its own hosts", "container", m.c.Key, "err", err)
	}
	return true
}

// noteFiles stores the result of mounting resolv.conf and hosts, so that other workers and the endpoint's status can
// use it. files is nil if nothing is mounted. Otherwise noteFiles also queues the container's sidecars, because they
// need the same files.
func (m *mounter) noteFiles(files *mountedFiles, conf ResolvConf) {
	m.agent.mu.Lock()
	defer m.agent.mu.Unlock()
	m.c.shared.files, m.c.shared.resolvConf = files, conf
	for _, r := range m.c.order {
		if r.shared.shown.State != "" {
			r.shared.shown.ResolvConf = conf
		}
	}
	if files != nil {
		m.c.shared.withdrawn = withdrawNothing
		m.queueSidecars()
	}
}
