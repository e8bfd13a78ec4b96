package agent

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore/holder"
)

func TestAttachmentOwnersDifferByNode(t *testing.T) {
	t.Parallel()
	s := (&Request{Network: "stellar", ContainerID: "web", Ifname: "eth0"}).subject()
	a, b := s.owner(ipam.NodeID(strings.Repeat("a", 32))), s.owner(ipam.NodeID(strings.Repeat("b", 32)))
	if a == b || a == s.owner("") || subjectOf(a) != s {
		t.Errorf("owners %#v and %#v", a, b)
	}
}

// TestAttachmentKeepsStoredOwner: a lease without a node tag, or with that of a replaced node,
// serves its attachment until DEL.
func TestAttachmentKeepsStoredOwner(t *testing.T) {
	t.Parallel()
	for _, tag := range []int64{0, 7} {
		withAgent(t, func(b *bed) {
			b.k.mayDetach = nil
			stored := ipam.Owner{Kind: ipam.OwnerCNI, Namespace: "stellar", ID: "web", Created: tag, Interface: "eth0"}
			lease, err := b.l.Bind(b.Context(), holder.BindRequest{Owner: stored})
			if err != nil {
				b.Fatal(err)
			}
			b.k.pin("/run/netns/web", b.k.newNS())
			r := Request{Network: "stellar", ContainerID: "web", Ifname: "eth0", NetNS: "/run/netns/web"}
			for range 2 { // the lease alone, then the interface too
				b.restart()
				if e := b.add(r); e.Owner != stored || e.Address != lease.Addr {
					b.Errorf("tag %d: owner %#v has %s, want %s", tag, e.Owner, e.Address, lease.Addr)
				}
				b.wantLeases(1)
				b.wantLinks(1)
			}
			if _, err := b.a.Del(b.within(time.Second), r); err != nil {
				b.Fatal(err)
			}
			b.wantLeases(0)
			if e := b.add(r); e.Owner.Created != nodeTag(b.a.cfg.Node) {
				b.Errorf("tag %d: a new attachment has the owner %#v", tag, e.Owner)
			}
			if _, err := b.a.Del(b.within(time.Second), r); err != nil {
				b.Fatal(err)
			}
		})
	}
}

// TestOwnerElsewhereIsRejected: retrying cannot help, so the client hears the cause at once.
func TestOwnerElsewhereIsRejected(t *testing.T) {
	t.Parallel()
	why, ok := asRejection(bindError(fmt.Errorf("%w, beta: %w", holder.ErrOwnerElsewhere, ipam.ErrOwnerHasAddress), netip.Addr{}))
	if !ok || !strings.Contains(why.Reason, "another node, beta") {
		t.Errorf("got %v, want a rejection that names the node", why)
	}
}
