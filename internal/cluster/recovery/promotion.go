package recovery

import (
	"context"
	"crypto/x509"
	"errors"
	"os"
	"strings"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// When a follower is promoted to server, it writes rejoinFile, restarts with an empty store, and waits for the leader
// to dial it. If the leader cannot connect, the promotion is undone ("stepping back"):
//   - The node requests a certificate without Raft access.
//   - The leader removes the node from Raft and issues the certificate.
//   - The node restarts. finishStepBack sees the new certificate together with rejoinFile, and creates a follower's
//     store.

const (
	// promotedPrefix is the name prefix of the directory to which a promoted follower moves its old store.
	promotedPrefix = "raft.followed-"
	// stepBackProbes is how many times in a row the leader may fail to dial a newly promoted node. The node then goes
	// back to being a follower.
	stepBackProbes = 5
	// stepBackTimeout bounds the two calls to the leader that are involved in undoing a promotion: the reachability
	// test and the certificate request.
	stepBackTimeout = 10 * time.Second
	// restartDelay gives a promoted node time to send its reply before it restarts.
	restartDelay = 250 * time.Millisecond
)

// undialable reports whether the leader says that it cannot dial this node.
func (w *Watcher) undialable(ctx context.Context, leader *peerapi.Client) bool {
	ctx, cancel := context.WithTimeout(ctx, stepBackTimeout)
	defer cancel()
	at, err := leader.FindMe(ctx, w.member.Advertised().String())
	return err == nil && at == ""
}

// stepBack undoes this node's promotion.
func (w *Watcher) stepBack(ctx context.Context, leader *peerapi.Client) error {
	ctx, cancel := context.WithTimeout(ctx, stepBackTimeout)
	defer cancel()
	id, _ := w.member.TLS.Identity()
	id.Role, id.Raft = pki.RoleNode, false
	err := w.member.TLS.Renew(ctx, id, func(ctx context.Context, csr []byte) ([]byte, error) {
		chain, err := leader.RenewCertificate(ctx, csr)
		if err != nil {
			return nil, err
		}
		leaf, err := x509.ParseCertificate(chain[0])
		if err != nil {
			return nil, err
		}
		if granted, err := pki.IdentityOf(leaf); err != nil || granted.Raft {
			return nil, errors.New("the leader has not granted a certificate without Raft")
		}
		return chain[0], nil
	})
	if err != nil {
		return err
	}
	w.log.Warn("the leader cannot dial this node: the promotion is undone, and it follows a control node again")
	w.member.StartAnew()
	return nil
}

// finishStepBack creates a follower's store for a node whose promotion was undone. It is safe to call again after a
// crash.
func (l *Local) finishStepBack() error {
	r, err := readMarker(l.self.Path(rejoinFile))
	if r == nil || err != nil || !strings.HasPrefix(r.Aside, promotedPrefix) {
		return err
	}
	tls, err := l.self.OpenTLS()
	if err != nil {
		return err
	}
	if id, ok := tls.Identity(); !ok || id.Raft {
		return nil
	}
	servers := map[ipam.NodeID]string{}
	for id, address := range r.Ask {
		servers[id] = peer.RaftAddress(id, peer.HostPort(address))
	}
	if err := errors.Join(os.RemoveAll(l.self.RaftDir()), os.RemoveAll(l.self.Path(r.Aside))); err != nil {
		return err
	}
	if err := raftstore.InitFollow(context.Background(), l.self.StoreConfig(), servers); err != nil {
		return err
	}
	return os.Remove(l.self.Path(rejoinFile))
}

// EnterRaft obtains a Raft certificate for a promoted worker node and schedules a restart. A follower restarts with an
// empty store and receives the whole state through Raft. EnterRaft returns before the restart.
func (w *Watcher) EnterRaft(ctx context.Context) error {
	s := w.member.Store.QuickStats()
	if s.Leader == "" {
		return w.member.NotLeading("")
	}
	id, _ := w.member.TLS.Identity()
	if err := w.member.TLS.Renew(ctx, id, w.member.SignedByLeader); err != nil {
		return err
	}
	if now, _ := w.member.TLS.Identity(); !now.Raft || now.Role != pki.RoleServer {
		return api.Errorf(api.CodeConflict, "the certificate of %s does not allow it to use Raft", w.id.Name).
			WithHint("run it on a control node: stellar raft promote " + w.id.Name)
	}
	if w.member.Follows() {
		if _, err := w.beginRejoin(promotedPrefix, s.Leader, s.LeaderAddress); err != nil {
			return err
		}
	}
	w.log.Info("this node was promoted to control node and is joining Raft")
	w.member.AnnounceRestart("becoming a control node")
	time.AfterFunc(restartDelay, w.member.StartAnew)
	return nil
}
