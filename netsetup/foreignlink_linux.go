package netsetup

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/noderules"
)

// foreignLinks keeps noderules.Node.ForeignLinks current. It derives the list from the host's links: a veth of another
// program belongs to an attached container if it ends in the same network namespace as an endpoint's link.
type foreignLinks struct {
	*env
	filters *filters
	watched atomic.Pointer[sharedNamespaces] // nil during a sync, and after a failed one

	mu sync.Mutex // lets only one sync run at a time
}

// sharedNamespaces describes the namespaces in which other programs' veths end.
type sharedNamespaces struct {
	ids map[int]bool
	// links holds the indexes of all host links that end there. The notification of a deletion names no namespace.
	links map[int]bool
}

func findSharedNamespaces(links []nlx.Link) *sharedNamespaces {
	s := &sharedNamespaces{ids: namespacesOf(links, isForeignVeth), links: map[int]bool{}}
	for _, l := range links {
		if s.ids[l.NetNsID] {
			s.links[l.Index] = true
		}
	}
	return s
}

// sync reads the host's links, and updates the rules to match. A node without a tunnel needs no such rules.
func (f *foreignLinks) sync(ctx context.Context) error {
	if err := ctx.Err(); err != nil || f.cfg.Tunnel == "" {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.watched.Store(nil)
	err := f.withConn(func(c *nlx.Conn) error {
		links, err := c.LinkList()
		if err != nil {
			return err
		}
		found, err := findForeignLinks(c, links)
		if err != nil {
			return err
		}
		if err := f.filters.rules.UpdateSets(func(node *noderules.Node) { node.ForeignLinks = found }); err != nil {
			return err
		}
		f.watched.Store(findSharedNamespaces(links))
		return nil
	})
	if err != nil {
		return fmt.Errorf("admit the containers' other interfaces to the tunnel: %w", err)
	}
	return nil
}

// concerns reports whether a change of the link may change the rules. It makes no system call.
func (f *foreignLinks) concerns(l nlx.Link) bool {
	if f.cfg.Tunnel == "" || l.Kind != "veth" {
		return false
	}
	watched := f.watched.Load()
	if watched == nil || isForeignVeth(l) {
		return true
	}
	return watched.ids[l.NetNsID] || watched.links[l.Index]
}

// findForeignLinks returns the value of noderules.Node.ForeignLinks, given all links of the host.
func findForeignLinks(c *nlx.Conn, links []nlx.Link) (found []noderules.ForeignLink, err error) {
	attached, names := namespacesOf(links, isEndpointLink), map[int]string{}
	for _, l := range links {
		names[l.Index] = l.Name
	}
	for _, l := range links {
		ingress := l.Name
		if l.MasterIndex != 0 {
			ingress = names[l.MasterIndex]
		}
		if !isForeignVeth(l) || !attached[l.NetNsID] || dockerstate.IsBridgeName(ingress) {
			continue
		}
		guest, err := c.LinkIn(l.NetNsID, l.ParentIndex)
		switch {
		case errors.Is(err, unix.ENODEV), errors.Is(err, unix.EINVAL): // The link or its namespace has just been deleted.
		case err != nil:
			return nil, err
		default:
			found = append(found, noderules.ForeignLink{Ingress: ingress, MAC: guest.HardwareAddr})
		}
	}
	return found, nil
}

// namespacesOf returns the IDs of the other namespaces in which the matching links end.
func namespacesOf(links []nlx.Link, match func(nlx.Link) bool) map[int]bool {
	ids := map[int]bool{}
	for _, l := range links {
		if l.NetNsID != nlx.NoNSID && match(l) {
			ids[l.NetNsID] = true
		}
	}
	return ids
}

// isEndpointLink reports whether a link is the host's end of an endpoint, which may be on a managed Docker bridge.
func isEndpointLink(l nlx.Link) bool {
	_, isOnDockerBridge := dockerPortOf(l)
	return l.Group == linkGroup || isOnDockerBridge
}

// isForeignVeth reports whether another program has created a veth.
func isForeignVeth(l nlx.Link) bool {
	isOurs := l.Group == linkGroup || l.Group&noderules.LeavingGroup != 0
	return l.Kind == "veth" && !isOurs
}
