package agent

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
)

// NameFiles gives a process the files that say where names are, /etc/resolv.conf and its line
// of /etc/hosts; see package resolvconf.
type NameFiles interface {
	// Mount is idempotent and blocks for a second at most. done is false while a parked
	// process is not in its root yet.
	Mount(ctx context.Context, n Named) (done bool, err error)
}

// NameFilesReporter is an optional part of NameFiles. The agent prefers it to Mount.
type NameFilesReporter interface {
	// MountAndReport is Mount, and says which resolv.conf the process has. It returns the zero
	// ResolvConf and an error while the process is not in its root yet.
	MountAndReport(ctx context.Context, n Named) (ResolvConf, error)
}

// mountAndReport calls MountAndReport, or else derives its result from Mount.
func mountAndReport(ctx context.Context, files NameFiles, n Named) (ResolvConf, error) {
	if r, ok := files.(NameFilesReporter); ok {
		return r.MountAndReport(ctx, n)
	}
	switch done, err := files.Mount(ctx, n); {
	case !done:
		return ResolvConf{}, cmp.Or(err, errors.New("the process has not switched to the container's root yet"))
	case err != nil:
		return ResolvConf{State: ResolvConfFailed, Reason: err.Error()}, err
	}
	return ResolvConf{State: ResolvConfStellar}, nil
}

// Named is a process that has its endpoint, and what decides about its files.
type Named struct {
	PID     int
	Exited  func() bool // then the pid may be another's
	Network string
	Addr    netip.Addr
	Names   []string // by which it is known; none has a domain
	// ClientPeers: nerdctl keeps the peers of a CNI network in its hosts file. ForeignPeers: also
	// those of a network that is not Stellar's.
	ClientPeers, ForeignPeers bool
	choice
}

// ResolvConf says which /etc/resolv.conf a running container has. It is zero while that is not
// known, and where names are switched off.
type ResolvConf struct {
	State  ResolvConfState
	Reason string // why it is not Stellar's
	Remedy string // what to do about ResolvConfFailed; "": try again
}

// ResolvConfState is the origin of a container's resolv.conf.
type ResolvConfState string

// The states of a ResolvConf.
const (
	ResolvConfStellar ResolvConfState = "stellar"
	ResolvConfOwn     ResolvConfState = "own"    // by the user's choice
	ResolvConfFailed  ResolvConfState = "failed" // not Stellar's, although nobody chose so
)

// longID is an id that a machine made. Clients show shortID characters of it, and use them as
// a host name.
var longID = regexp.MustCompile(`^[0-9a-f]{64}$`)

const shortID = 12

// idName returns the container's id as clients show it.
func (j *job) idName() string {
	if longID.MatchString(j.Key.ID) {
		return j.Key.ID[:shortID]
	}
	return j.Key.ID
}

// ownNames returns the names for the container's line of /etc/hosts, the primary one first.
func (j *job) ownNames() (out []string) {
	for _, name := range slices.Concat(j.wish.Names, []string{j.hostname, j.idName()}) {
		if labels.ValidName(name) && !slices.Contains(out, name) {
			out = append(out, name)
		}
	}
	return out
}

// leaseNames returns the names that the lease and the container's id do not give. A lease keeps
// the host name that it was bound with, which is all that members of level 2 know. AAAA is the
// label alone; whoever announces it checks the address.
func (j *job) leaseNames() ipam.LeaseNames {
	id, w := j.idName(), j.wish
	own := w.Names
	if len(own) == 0 {
		own = []string{cmp.Or(w.Hostname, id)}
	}
	out := ipam.LeaseNames{Aliases: strings.Join(w.Aliases, ","), Project: w.Project, AAAA: w.AAAA}
	bound := w.Hostname
	if lease, ok := j.cfg.Leases.Lookup(j.owner); ok {
		bound = lease.Hostname
	}
	if own[0] != cmp.Or(bound, id) || own[0] != cmp.Or(w.Hostname, id) {
		out.Primary = own[0]
	}
	out.Secondary = strings.Join(slices.DeleteFunc(slices.Clone(own[1:]), func(name string) bool { return name == id }), ",")
	if j.asked != nil && j.asked.Source == SourceCNI && !j.isAttachment() && labels.ValidName(j.asked.Network) {
		out.CNINetwork = j.asked.Network
	}
	return out
}

// DNSName returns the name that lists show and commands accept: the endpoint's host name, unless
// that is only nerdctl's default. "": its id.
func (e *Endpoint) DNSName() string {
	if e.Hostname == "" || longID.MatchString(e.Key.ID) && e.Hostname == e.Key.ID[:shortID] {
		return e.Names.Primary
	}
	return e.Hostname
}

// named is a process whose files are in place, or cannot be.
type named struct {
	pid          int
	ns           netsetup.NSID
	addr         netip.Addr
	names        string
	foreignPeers bool
	dockerPeers  string
}

// nameFiles gives the record's present process its files, if it has an endpoint or shares one.
func (j *job) nameFiles(ctx context.Context) (done bool) {
	switch {
	case j.shown.isUp() && j.proc != nil:
		return j.mountNames(ctx, j.proc, j.owner, j.shown.Address)
	case j.shown.State == StateShared && j.ns != nil && j.host != nil:
		return j.mountNames(ctx, j.ns, j.host.Owner, j.host.Addr)
	}
	j.noteFiles(nil, ResolvConf{})
	j.named = named{}
	return true
}

// mountNames gives the process the files for the owner's endpoint. It returns false where that
// has to wait until the runtime has changed the process's root: then the hold must keep it.
func (j *job) mountNames(ctx context.Context, proc Process, owner ipam.Owner, addr netip.Addr) (done bool) {
	if j.cfg.NameFiles == nil || j.isAttachment() || j.wish == nil {
		return true
	}
	if j.wish.OwnDNS {
		if j.named.pid != proc.PID() { // else the label came after the files
			j.noteFiles(nil, ResolvConf{State: ResolvConfOwn, Reason: "the container has the label " + labels.DNS + "=false"})
		}
		return true
	}
	n := Named{Network: j.wish.Network, Addr: addr, Names: j.ownNames(), choice: j.choice}
	if j.choice.networkOf != "" {
		if files := j.sharedFiles(); files != nil {
			return j.mount(ctx, proc, files.Named)
		}
		n.ClientResolvConf, n.ClientHosts = false, false // they are the other container's choice
	}
	if lease, ok := j.cfg.Leases.Lookup(owner); ok && lease.Network != "" {
		n.Network = lease.Network
	}
	for _, network := range j.choice.cniNetworks {
		n.ClientPeers = true
		n.ForeignPeers = n.ForeignPeers || !slices.ContainsFunc(j.requested, func(r Request) bool { return r.Network == network })
	}
	return j.mount(ctx, proc, n)
}

// mount is mountNames for files that are decided.
func (j *job) mount(ctx context.Context, proc Process, n Named) (done bool) {
	now := named{proc.PID(), proc.ID(), n.Addr, strings.Join(n.Names, " "), n.ForeignPeers, strings.Join(n.dockerPeers(), " ")}
	if j.named == now && !j.hint.repair {
		return true
	}
	files := &mountedFiles{n, now.ns}
	n.PID, n.Exited = now.pid, proc.Exited
	conf, err := mountAndReport(ctx, j.cfg.NameFiles, n)
	if conf.State == "" && err != nil {
		// A client that waits does so in the middle of the task's creation. Without one, the event of
		// that, or the hold, says that the runtime is done with the root.
		if client, _ := j.waiting(j.subject); proc.Parked() && (client.pid == now.pid || j.hint.pid != now.pid) {
			return false
		}
		conf = ResolvConf{State: ResolvConfFailed, Reason: err.Error()}
	}
	if !errors.Is(err, context.DeadlineExceeded) {
		j.named = now // a machine that was too busy is asked again with the next pass
	}
	if proc.Exited() {
		return true
	}
	j.noteFiles(files, conf)
	switch {
	case conf.State == ResolvConfFailed:
		j.log.Warn("container keeps its own resolv.conf and hosts", "container", j.Key, "err", conf.Reason)
	case err != nil:
		j.log.Warn("container keeps its own hosts", "container", j.Key, "err", err)
	}
	return true
}

// noteFiles publishes the state of the container's files, and queues the containers that share them.
func (j *job) noteFiles(files *mountedFiles, conf ResolvConf) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.files, j.resolvConf = files, conf
	for _, r := range j.order {
		if r.shown.State != "" {
			r.shown.ResolvConf = conf
		}
	}
	if files != nil {
		j.withdrawn = withdrawNothing
		j.queueSidecars()
	}
}
