package netsetup

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/failpoint"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/noderules"
	"stellar.io/stellar/ipam"
)

const (
	// dyingWait is how long Detach waits for the kernel to remove the link of a
	// namespace whose process has exited. A delete by request costs some 20 ms
	// under the kernel's one lock; a dying namespace costs nobody anything.
	dyingWait = 200 * time.Millisecond
	// pollGone and pollGoneWatched are the intervals at which a link is asked for
	// while it is waited for, without and with notifications.
	pollGone        = 5 * time.Millisecond
	pollGoneWatched = 50 * time.Millisecond
)

// Detach takes an owner's interface away. When it returns nil the host's link is
// confirmed gone, so the address is off the wire. Its conntrack entries are deleted
// later; see stale_linux.go. An owner that is not attached is no
// error. Where the container's process has exited, Detach first gives the dying
// namespace up to 200 ms to take the link along; concurrent calls share the
// cost of the deletes. Errors: ErrNotGone, or the kernel's.
func (n *Network) Detach(ctx context.Context, owner ipam.Owner) error {
	err := n.load(ctx)
	switch {
	case err != nil:
	case dockerstate.IsBridgeName(owner.Interface):
		err = n.detachDocker(ctx, owner)
	default:
		err = n.links.detach(ctx, owner)
	}
	if err != nil {
		return fmt.Errorf("detach %s: %w", owner, err)
	}
	return nil
}

func (ls *endpointLinks) detach(ctx context.Context, owner ipam.Owner) error {
	release, err := ls.table.lock(ctx, owner)
	if err != nil {
		return err
	}
	defer release()
	ep, ok, err := ls.find(owner)
	if err != nil || !ok {
		return err
	}
	ls.table.change(ep.HostIndex, func(ep *endpoint) { ep.leaving = true })
	if err := ls.fast.refresh(ep.Addr, nil); err != nil {
		return err
	}
	if ep.pid != 0 && !inNamespace(ep.pid, ep.NSID) {
		if err := ls.waitGone(ctx, ep); err != nil {
			return err
		}
	}
	present, err := ls.present(ep)
	if err != nil {
		return err
	}
	if present {
		ls.cleanGuest(ep)
		if err := ls.removeLink(ep.HostIndex); err != nil {
			return err
		}
		if present, err = ls.present(ep); err != nil {
			return err
		}
		if present {
			return fmt.Errorf("%w: %s", ErrNotGone, ep.HostIfname)
		}
	}
	ls.table.drop(ep.HostIndex)
	if err := ls.filters.guard.revoke(ep.HostIndex); err != nil {
		return err
	}
	ls.deleteHostEntries(ep.Addr)
	return nil
}

// find returns the owner's endpoint from the table or, should the table not know it,
// from the kernel under the names that Attach would have used.
func (ls *endpointLinks) find(owner ipam.Owner) (endpoint, bool, error) {
	if ep, ok := ls.table.get(owner); ok {
		return ep, true, nil
	}
	c, err := ls.conn()
	if err != nil {
		return endpoint{}, false, err
	}
	defer ls.release(c)
	for g := range generations {
		l, err := c.LinkByName(hostName(owner, g))
		if errors.Is(err, unix.ENODEV) {
			return endpoint{}, false, nil
		}
		if err != nil {
			return endpoint{}, false, err
		}
		if ep, ok := endpointOf(l); ok && ep.Owner == owner {
			return ep, true, nil
		}
	}
	return endpoint{}, false, nil
}

// present asks the kernel whether the endpoint's link is there.
func (ls *endpointLinks) present(ep endpoint) (ok bool, err error) {
	err = ls.withConn(func(c *nlx.Conn) (err error) {
		_, ok, err = ownLink(c, ep.HostIndex, ep.Owner)
		return err
	})
	return ok, err
}

// waitGone waits until the endpoint's link has gone, at most dyingWait.
func (ls *endpointLinks) waitGone(ctx context.Context, ep endpoint) error {
	ctx, cancel := context.WithTimeout(ctx, dyingWait)
	defer cancel()
	announced := ls.table.watch(ep.HostIndex)
	interval := pollGone
	if ls.watching.Load() {
		interval = pollGoneWatched
	}
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		select {
		case <-announced:
			return nil
		case <-ctx.Done():
			return nil // the caller looks, and deletes
		case <-tick.C:
			if present, err := ls.present(ep); err != nil || !present {
				return err
			}
		}
	}
}

// inNamespace reports whether the process exists and is in the namespace.
func inNamespace(pid int, id NSID) bool {
	fi, err := os.Stat(nsPath(pid))
	if err != nil {
		return false
	}
	st, ok := fi.Sys().(*syscall.Stat_t)
	return ok && NSID{Dev: uint64(st.Dev), Ino: st.Ino} == id
}

// removeLink deletes one host link, together with what others delete meanwhile,
// and returns when it is gone. One that is not there is no error.
func (ls *endpointLinks) removeLink(index int) error {
	if err := failpoint.Err(failpoint.NetRemove); err != nil {
		return err
	}
	if err := ls.remove.do(index); err != nil {
		return fmt.Errorf("delete link %d: %w", index, err)
	}
	failpoint.Hit(failpoint.NetRemoved)
	ls.table.drop(index)
	return nil
}

// deleteLinks deletes links. Each delete waits for a grace period of the kernel;
// a group of links waits once. So several links are first moved to a group that
// nobody else uses.
func (ls *endpointLinks) deleteLinks(indexes []int) []error {
	errs := make([]error, len(indexes))
	defer func() { errs[0] = errors.Join(errs[0], ls.revokeDeleted(indexes, errs)) }()
	c, err := ls.conn()
	if err != nil {
		return fill(errs, err)
	}
	defer ls.release(c)
	if len(indexes) == 1 {
		errs[0] = deleteLink(c, indexes[0])
		return errs
	}
	group := noderules.LeavingGroup | rand.Uint32N(noderules.LeavingGroup)
	for i, index := range indexes {
		if err := c.LinkSetGroup(nlx.ByIndex(index), int(group)); ignoreErrno(err, unix.ENODEV) != nil {
			errs[i] = fmt.Errorf("set link group: %w", err)
		}
	}
	return fill(errs, ignoreErrno(c.LinkDelGroup(group), unix.ENODEV))
}

// revokeDeleted removes the deleted links from the guard's sets.
func (ls *endpointLinks) revokeDeleted(indexes []int, errs []error) error {
	var gone []int
	for i, index := range indexes {
		if errs[i] == nil {
			gone = append(gone, index)
		}
	}
	return ls.filters.guard.revoke(gone...)
}

func fill(errs []error, err error) []error {
	for i := range errs {
		errs[i] = errors.Join(errs[i], err)
	}
	return errs
}
