package agent

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"regexp"
	"slices"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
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
	// InheritsHostname is true if the container has no host name of its own, and so has the machine's.
	InheritsHostname bool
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
