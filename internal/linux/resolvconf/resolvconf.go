// Package resolvconf gives a container the files that say where names are: resolv.conf,
// and its own name in hosts. It knows one process and its root, and no container.
//
// Each file is one of ours that is mounted over the container's, whoever started it, usually
// while its init is parked before the program's first instruction. What the container's root
// has stays as it is, byte for byte: it may be a user's folder.
//
//   - The files lie in a tmpfs of their own, of a bounded size, which the kernel frees with the
//     container's mounts. So nothing has to be removed, and they outlive the agent.
//   - Paths are resolved inside the container's root, and the last
//     part is not followed: the mount covers a link itself, dangling or not.
//   - A file that somebody has mounted there is a user's choice and stays, except where the
//     caller knows better (File.Cover).
//   - The container may edit the files. A later Mount changes only what Stellar has written: the name
//     server, the network's search domain, and the container's line of hosts.
//   - A mounted hosts file never has other containers, whose addresses change.
//   - A file that does not exist cannot be mounted over. Where the root is containerd's, an empty
//     one is made in it, as runtimes do for every mount. In a user's folder nothing is made:
//     ErrMissing.
package resolvconf

import (
	"context"
	"errors"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"stellar.io/stellar/internal/base/chans"
)

var (
	// ErrNotYet is returned when the process has the host's root: a runtime's init has not
	// changed to the container's yet.
	ErrNotYet = errors.New("the process still has the host's root")
	// ErrMissing is returned when a user's folder has no such file, or a root cannot have one.
	ErrMissing = errors.New("the file does not exist in the container's root")
)

// Container is a process and what its files shall say.
type Container struct {
	PID int
	// Exited reports that the process has ended: then its pid may be another's. nil: it has not.
	Exited func() bool
	// Servers, Domain, Search, HostSearch and Options make its resolv.conf.
	Servers            []netip.Addr
	Domain             string // of its first network, searched first; "": none
	Search, HostSearch []string
	Options            []string
	// Fallback is a name server to list after Servers; zero: none. A file of ours that lacks it gets
	// it and, if Domain is empty, loses its network's domain.
	Fallback netip.Addr
	// ClientDefaults is what its client writes to resolv.conf unless the user chooses otherwise.
	// It is set for a client that does not record such choices: Mount then reads them from the file.
	ClientDefaults *Settings
	// Addr and Names make its line of hosts, the full name first.
	Addr  netip.Addr
	Names []string
	// ExtraHosts are the entries of --add-host.
	ExtraHosts []HostEntry
	// ClientPeers: its client keeps the peers in hosts current. That file stays unless the
	// container gets our resolv.conf.
	ClientPeers bool
	// ResolvConf and Hosts say how to treat what is there.
	ResolvConf, Hosts File
	// Create: a file that does not exist is made, for the root is no user's folder.
	Create bool
	// OnSearch is called with the search list of the resolv.conf that it has or gets; nil: nobody asks.
	OnSearch func(domains []string)
}

// File is one file's treatment.
type File struct {
	// Keep leaves it alone. With Cover, a hosts file of ours is unmounted from the client's.
	Keep bool
	// Cover: what is mounted there is not the user's choice.
	Cover bool
}

// HostEntry is one name of a hosts file.
type HostEntry struct {
	Addr netip.Addr
	Name string
}

// Outcome says which resolv.conf a container has.
type Outcome int

// The outcomes of Mount.
const (
	Failed       Outcome = iota // not ours; the error says why
	Mounted                     // ours
	UserChoice                  // File.Keep, or a mount that is not to be covered
	NotRegular                  // the path is a directory, a device, or a file that is too large
	OtherServers                // the client's, whose name servers differ from Container.ClientDefaults
	Replaced                    // ours, but the container has replaced its whole text
)

// mountTime bounds one container's mounts: a root on a dead server hangs for ever.
const mountTime = time.Second

// Mounter mounts the files. Its methods may be called from any goroutine.
type Mounter struct {
	blanks chan blank
	broken atomic.Pointer[error] // why there are no blanks
	busy   chan struct{}         // bounds the threads that a hanging root keeps
	// working maps a PID to a channel that is closed when the current work for that process ends.
	working sync.Map
}

// maxBusy bounds how many containers are served at once.
const maxBusy = 64

// New returns a Mounter that does nothing before Run.
func New() *Mounter {
	return &Mounter{blanks: make(chan blank, 8), busy: make(chan struct{}, maxBusy)}
}

// Mount gives the container its files, or updates those that it has. It is idempotent, and blocks
// for a second at most. An error beside an Outcome other than Failed is about hosts.
func (m *Mounter) Mount(ctx context.Context, c Container) (Outcome, error) {
	return m.inRoot(ctx, c, func(ctx context.Context, r root) (Outcome, error) { return m.mount(ctx, r, c) })
}

// Withdraw removes our line from the hosts file of a container that loses its last endpoint. With
// unmount it also uncovers the container's own resolv.conf, unless ours lists a name server other
// than Servers and Fallback. It is idempotent, and blocks for a second at most.
func (m *Mounter) Withdraw(ctx context.Context, c Container, unmount bool) error {
	_, err := m.inRoot(ctx, c, func(_ context.Context, r root) (Outcome, error) {
		err := r.removeOwnLine()
		if unmount {
			err = errors.Join(err, r.unmountResolvConf(c))
		}
		return Failed, err
	})
	return err
}

// inRoot opens the container's root for work, which may hang with the container's file system.
func (m *Mounter) inRoot(ctx context.Context, c Container, work func(context.Context, root) (Outcome, error)) (Outcome, error) {
	return m.bounded(ctx, c.PID, func(ctx context.Context) (Outcome, error) {
		r, err := openRoot(c.PID)
		defer r.close()
		if c.Exited != nil && c.Exited() {
			return Failed, errors.New("the process has ended")
		}
		if err != nil {
			return Failed, err
		}
		return work(ctx, r)
	})
}

// bounded runs work for a process, and waits for mountTime at most. Work that hangs keeps its thread, so later work for
// the same process first waits for it. Otherwise the retries for one container could take all threads.
func (m *Mounter) bounded(ctx context.Context, pid int, work func(context.Context) (Outcome, error)) (Outcome, error) {
	ctx, cancel := context.WithTimeout(ctx, mountTime)
	defer cancel()
	unlock, err := m.lockProcess(ctx, pid)
	if err != nil {
		return Failed, err
	}
	select {
	case m.busy <- struct{}{}:
	case <-ctx.Done():
		unlock()
		return Failed, ctx.Err()
	}
	return chans.Await(ctx, func() (Outcome, error) {
		defer unlock()
		defer func() { <-m.busy }()
		return work(ctx)
	})
}

// lockProcess waits until no other call works for the process, or until ctx ends.
func (m *Mounter) lockProcess(ctx context.Context, pid int) (unlock func(), err error) {
	done := make(chan struct{})
	for {
		earlier, isLocked := m.working.LoadOrStore(pid, done)
		if !isLocked {
			break
		}
		if !chans.Wait(ctx, earlier.(chan struct{})) {
			return nil, ctx.Err()
		}
	}
	return func() {
		m.working.Delete(pid)
		close(done)
	}, nil
}
