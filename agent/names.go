package agent

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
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

// Named is a process that has its endpoint, and what decides about its files.
type Named struct {
	PID     int
	Exited  func() bool // then the pid may be another's
	Network string
	Addr    netip.Addr
	Names   []string // by which it is known; none has a domain
	choice
}

// choice is what a container's record says about the two files.
type choice struct {
	// OwnResolver: the user chose name servers.
	OwnResolver bool
	// ClientResolvConf and ClientHosts: nerdctl mounts a file of its own there, which nobody
	// asked for.
	ClientResolvConf, ClientHosts bool
	// UserRoot: the root is a user's folder.
	UserRoot bool
}

// nerdctlDNS is nerdctl's label with what --dns, --dns-search and --dns-option said.
const nerdctlDNS = "nerdctl/dns"

// chosen reads what a container's record says about its resolv.conf and hosts.
func chosen(c *events.Container, t labels.Trust) choice {
	in := func(source, dir, file string) bool {
		return strings.HasSuffix(source, "/"+dir+"/"+c.Namespace+"/"+c.ID+"/"+file)
	}
	ch := choice{ClientHosts: in(c.Hosts, "etchosts", "hosts"), UserRoot: c.UserRoot}
	var dns struct{ DNSServers, DNSResolvConfOptions, DNSSearchDomains []string }
	said := labels.OfUser(c, t, nerdctlDNS)
	known := json.Unmarshal([]byte(said), &dns) == nil
	ch.OwnResolver = len(dns.DNSServers)+len(dns.DNSResolvConfOptions)+len(dns.DNSSearchDomains) > 0
	// Versions without the label do not tell what the user chose.
	ch.ClientResolvConf = known && !ch.OwnResolver && in(c.ResolvConf, "containers", "resolv.conf")
	return ch
}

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
// the host name that it was bound with, which is all that members of level 2 know.
func (j *job) leaseNames() ipam.LeaseNames {
	id, w := j.idName(), j.wish
	own := w.Names
	if len(own) == 0 {
		own = []string{cmp.Or(w.Hostname, id)}
	}
	out := ipam.LeaseNames{Aliases: strings.Join(w.Aliases, ","), Project: w.Project}
	bound := w.Hostname
	if lease, ok := j.cfg.Leases.Lookup(j.owner); ok {
		bound = lease.Hostname
	}
	if own[0] != cmp.Or(bound, id) || own[0] != cmp.Or(w.Hostname, id) {
		out.Primary = own[0]
	}
	out.Secondary = strings.Join(slices.DeleteFunc(slices.Clone(own[1:]), func(name string) bool { return name == id }), ",")
	if j.byCNI() && !j.isAttachment() && labels.ValidName(j.asked.Network) {
		out.CNINetwork = j.asked.Network
	}
	return out
}

// PrimaryName returns the name in the endpoint's PTR record; "": its id.
func (e *Endpoint) PrimaryName() string { return cmp.Or(e.Names.Primary, e.Hostname) }

// named is a process whose files are in place, or cannot be.
type named struct {
	pid  int
	ns   netsetup.NSID
	addr netip.Addr
}

// nameFiles gives the record's present process its files, if it is attached.
func (j *job) nameFiles(ctx context.Context) (done bool) {
	switch {
	case j.shown.isUp() && j.proc != nil:
		return j.mountNames(ctx, j.proc, j.shown.Address)
	case j.shown.State == StateShared && j.ns != nil && j.host != nil:
		return j.mountNames(ctx, j.ns, j.host.Addr)
	}
	return true
}

// mountNames gives the process, whose endpoint is up, its files. It returns false where that
// has to wait until the runtime has changed the process's root: then the hold must keep it.
func (j *job) mountNames(ctx context.Context, proc Process, addr netip.Addr) (done bool) {
	if j.cfg.NameFiles == nil || j.isAttachment() || j.wish == nil || j.wish.OwnDNS {
		return true
	}
	n := named{proc.PID(), proc.ID(), addr}
	if j.named == n {
		return true
	}
	done, err := j.cfg.NameFiles.Mount(ctx, Named{
		PID: n.pid, Exited: proc.Exited, Network: j.wish.Network, Addr: addr, Names: j.ownNames(), choice: j.choice,
	})
	// A client that waits does so in the middle of the task's creation. Without one, the event of
	// that, or the hold, says that the runtime is done with the root.
	client, _ := j.waiting(j.subject)
	if !done && proc.Parked() && (client.pid == n.pid || j.hint.pid != n.pid) {
		return false
	}
	if !errors.Is(err, context.DeadlineExceeded) {
		j.named = n // a machine that was too busy is asked again with the next pass
	}
	if err != nil && !proc.Exited() {
		j.log.Warn("container keeps its own resolv.conf and hosts", "container", j.Key, "err", err)
	}
	return true
}
