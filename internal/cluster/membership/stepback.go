package membership

import (
	"context"
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"time"

	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// A promoted follower waits with an empty store for the leader to dial it. If the leader cannot,
// the node steps back: it asks for a follower's certificate, for which the leader takes it out of
// Raft, and restarts. That certificate beside the return marker makes Load finish the step.

const (
	// promotedPrefix begins the name under which a promoted follower sets its store aside.
	promotedPrefix = "raft.followed-"
	// stepBackProbes is how many of the leader's dials must fail in a row.
	stepBackProbes = 5
	// stepBackTimeout bounds the request for a follower's certificate.
	stepBackTimeout = 10 * time.Second
)

// undialable reports whether the leader says that it cannot dial this node.
func (n *Member) undialable(ctx context.Context, leader *peerapi.Client) bool {
	ctx, cancel := context.WithTimeout(ctx, stepBackTimeout)
	defer cancel()
	at, err := leader.FindMe(ctx, n.advertised().String())
	return err == nil && at == ""
}

// stepBack undoes this node's promotion.
func (n *Member) stepBack(ctx context.Context, leader *peerapi.Client) error {
	ctx, cancel := context.WithTimeout(ctx, stepBackTimeout)
	defer cancel()
	id, _ := n.tls.Identity()
	id.Role, id.Raft = pki.RoleNode, false
	csr, err := n.tls.Request(id)
	if err != nil {
		return err
	}
	chain, err := leader.RenewCertificate(ctx, csr)
	if err != nil {
		return err
	}
	leaf, err := x509.ParseCertificate(chain[0])
	if err != nil {
		return err
	}
	if granted, err := pki.IdentityOf(leaf); err != nil || granted.Raft {
		return errors.New("the leader's version cannot undo a promotion: upgrade it")
	}
	if err := n.tls.Install(chain[0], nil); err != nil {
		return err
	}
	n.log.Warn("the leader cannot dial this node: the promotion is undone, and it follows a server again")
	n.StartAnew()
	return nil
}

// releaseFromRaft makes a member without a vote a follower, if its certificate request asks for
// that. It reports whether it has, and may be repeated.
func (n *Member) releaseFromRaft(ctx context.Context, c peerapi.Caller, csr []byte) (bool, error) {
	request, err := pki.ParseRequest(csr)
	if err != nil || !c.Raft || request.Identity.Raft || request.Identity.Role != pki.RoleNode || n.votes(c.Node) {
		return false, nil // Sign refuses a bad request
	}
	if err := n.change(ctx, raftstore.Change{Op: raftstore.ChangeRemove, Node: c.Node}); err != nil {
		return false, Outcome(err)
	}
	return true, n.setRole(ctx, c.Node, ipam.RoleNode)
}

func (n *Member) setRole(ctx context.Context, id ipam.NodeID, role ipam.Role) error {
	var m ipam.Node
	n.Store.View(func(s *ipam.State) { m, _ = s.Node(id) })
	return n.ensure(ctx, ipam.RegisterNode{
		Node: id, Name: m.Name, MachineID: m.MachineID, Address: m.Address, Version: m.Version, Mode: m.Mode, Role: role,
	})
}

// finishStepBack gives a node that has stepped back a follower's store. It may be killed and
// called again.
func (n *Self) finishStepBack() error {
	r, err := n.marker()
	if r == nil || err != nil || !strings.HasPrefix(r.Aside, promotedPrefix) {
		return err
	}
	tls, err := n.openTLS()
	if err != nil {
		return err
	}
	if id, ok := tls.Identity(); !ok || id.Raft {
		return nil
	}
	servers := map[ipam.NodeID]string{}
	for id, address := range r.Ask {
		servers[id] = peer.RaftAddress(id, address[strings.Index(address, "@")+1:])
	}
	if err := errors.Join(os.RemoveAll(n.raftDir()), os.RemoveAll(filepath.Join(n.opts.Config.DataDir, r.Aside))); err != nil {
		return err
	}
	if err := raftstore.InitFollow(context.Background(), n.StoreConfig(), servers); err != nil {
		return err
	}
	return os.Remove(n.returnPath())
}
