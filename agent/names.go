package agent

import (
	"context"
	"net/netip"
	"regexp"
	"slices"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
)

// NameFiles gives a process the files that say where names are, /etc/resolv.conf and its line
// of /etc/hosts; see package resolvconf.
type NameFiles interface {
	// Mount returns which resolv.conf the process has. It is idempotent and blocks for a second at most. It returns the
	// zero ResolvConf and an error while a parked process is not in its root yet.
	Mount(ctx context.Context, n Named) (ResolvConf, error)
	// Withdraw removes the container's own entry from its hosts file when a running container loses its last endpoint.
	// If unmount is true, it also restores the container's original resolv.conf. Withdraw is idempotent and blocks for a
	// few seconds at most.
	//
	// Only the fields PID, Exited, Sidecar, Docker and Key of n are set. Key is not set for a sidecar.
	Withdraw(ctx context.Context, n Named, unmount bool) error
	// Hostname returns the host name of a process. If wanted is not empty, it first sets that name, unless the process
	// has started its program. It does not block.
	Hostname(proc Process, wanted string) (string, error)
}

// Named is a process that has its endpoint, and what decides about its files.
type Named struct {
	Key     events.Key // of the container that has the endpoint
	PID     int
	Exited  func() bool // then the pid may be another's
	Network string
	Addr    netip.Addr
	Names   []string // by which it is known; none has a domain
	// ClientPeers: nerdctl keeps the peers of a CNI network in its hosts file. ForeignPeers: also
	// those of a network that is not Stellar's.
	ClientPeers, ForeignPeers bool
	DockerLinks               []DockerLink
	// Sidecar is true if the process belongs to another container that shares the network namespace of Key.
	Sidecar bool
	// FullHostname is the name that `hostname -f` must begin with, and that may have the user's domain. If it is empty,
	// the first of Names takes its place.
	FullHostname string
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
func (c *container) idName() string {
	if longID.MatchString(c.Key.ID) {
		return c.Key.ID[:shortID]
	}
	return c.Key.ID
}

// ownNames returns the names for the container's line of /etc/hosts, the primary one first.
func (c *container) ownNames(rec *record) (out []string) {
	for _, name := range slices.Concat(rec.config.Names, []string{c.hostname, c.idName()}) {
		if labels.ValidName(name) && !slices.Contains(out, name) {
			out = append(out, name)
		}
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
