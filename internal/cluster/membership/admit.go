package membership

import (
	"context"
	"crypto/sha256"
	"net/netip"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/base/failpoint"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/ipam"
)

// A join is judged whole before anything is proposed: one that would be refused leaves no
// entry in Raft. The leader judges, one join at a time, so that no two pass with the same
// token or name; any other node passes on what its own state does not refuse for certain.

// gate implements peerapi.Gate.
func (n *Member) gate(ctx context.Context, from netip.Addr) (forgive func(), err error) {
	if forgive, err = n.Port.EnterJoin(ctx, from); err != nil {
		return nil, api.Errorf(api.CodeDenied, "%w", err)
	}
	return forgive, nil
}

// Join implements peerapi.Joins.
func (n *Member) Join(ctx context.Context, r peerapi.JoinRequest) (peerapi.JoinAnswer, error) {
	if r.TokenID == "" && len(r.Proof) > 0 {
		return n.signByProof(ctx, r)
	}
	if err := n.refuses(r, false); err != nil {
		return peerapi.JoinAnswer{}, err
	}
	if n.Store.Stats().State != "leader" {
		if _, passedOn := peerapi.CallerOf(ctx); passedOn {
			return peerapi.JoinAnswer{}, api.Errorf(api.CodeNoLeader, "this node does not lead")
		}
		if r.Replace == n.id.Name && r.Node != n.id.ID {
			return peerapi.JoinAnswer{}, n.askAnother()
		}
		c, err := n.leader()
		if err != nil {
			return peerapi.JoinAnswer{}, err
		}
		r.From = peer.JoinerOf(ctx)
		return c.Join(ctx, r)
	}
	// A new leader's state may lack a token that was made a moment ago.
	if err := n.Store.LinearizableRead(ctx); err != nil {
		return peerapi.JoinAnswer{}, Outcome(err)
	}
	if err := n.refuses(r, true); err != nil {
		return peerapi.JoinAnswer{}, err
	}
	now := time.Now()
	if skew := now.Sub(r.Time).Abs(); skew > joinClockSkew {
		return peerapi.JoinAnswer{}, api.Errorf(api.CodeInvalid, "the joining node's clock is off by %s", skew.Round(time.Second)).WithHint("set its clock; certificates are dated")
	}
	req, err := pki.ParseRequest(r.CSR)
	if err != nil {
		return peerapi.JoinAnswer{}, api.Errorf(api.CodeInvalid, "certificate request: %v", err)
	}
	return n.admitJoin(ctx, r, req.KeyHash, now)
}

// refuses says whether the token is refused by what the state has of it, which never
// changes: its secret, and that it was revoked. Only the leader knows all tokens.
func (n *Member) refuses(r peerapi.JoinRequest, leads bool) (err error) {
	n.Store.View(func(s *ipam.State) {
		switch t, known := s.Token(r.TokenID); {
		case !known && !leads:
		case !known, !t.Has(sha256.Sum256(r.Secret[:])):
			err = ipam.ErrTokenInvalid
		case t.Revoked:
			err = ipam.ErrTokenRevoked
		case leads && time.Until(time.Unix(t.Expires, 0)) > maxTokenLife:
			err = api.Errorf(api.CodeDenied, "token %s was made while a clock was ahead: it would live longer than any token may", t.ID).
				WithHint("stellar cluster token revoke " + t.ID + "; then make another")
		}
	})
	return err
}

// admitJoin makes the member, signs its certificate and tells Raft of it.
func (n *Member) admitJoin(ctx context.Context, r peerapi.JoinRequest, key [32]byte, now time.Time) (peerapi.JoinAnswer, error) {
	if err := failpoint.Err(failpoint.AdmitRegister); err != nil {
		return peerapi.JoinAnswer{}, err
	}
	if r.Router {
		return n.admitRouter(ctx, r, key, now)
	}
	j, err := n.judgeJoin(r, key, now)
	if err != nil {
		return peerapi.JoinAnswer{}, err
	}
	if err := n.mayReplace(ctx, j); err != nil { // may take seconds: outside the lock
		return peerapi.JoinAnswer{}, err
	}
	if !j.done {
		if err := n.prepare(ctx, r); err != nil {
			return peerapi.JoinAnswer{}, err
		}
	}
	if err := n.dialBackJoiner(ctx, &r, j); err != nil {
		return peerapi.JoinAnswer{}, err
	}
	ca, err := n.caKey(ctx)
	if err != nil {
		return peerapi.JoinAnswer{}, api.Errorf(api.CodeNoLeader, "sign: %w", err).WithHint("try again")
	}
	der, err := n.enrol(ctx, &j, r, key, ca, now)
	if err != nil {
		return peerapi.JoinAnswer{}, err
	}
	if err := failpoint.Err(failpoint.AdmitSigned); err != nil {
		return peerapi.JoinAnswer{}, err
	}
	if !j.follow {
		if err := n.Store.AddServer(ctx, r.Node, peer.RaftAddress(r.Node, r.Address)); err != nil {
			return peerapi.JoinAnswer{}, Outcome(err)
		}
	}
	failpoint.Hit(failpoint.AdmitAdded)
	answer := n.answerTo(j)
	if len(r.Callback) > 0 && !r.Hidden {
		answer.Reached = r.Address
	}
	answer.Hidden = r.Hidden
	answer.Cluster, answer.Chain, answer.CA = ca.Cluster(), [][]byte{der}, n.tls.Roots()[0].Raw
	return answer, nil
}

// enrol judges the join once more, with no other in between, and proposes it with its
// certificate signed already: what is wrong with the request is known before. One that
// was done before is not proposed again. The next join waits until who was replaced has
// left Raft, so that no two take the quorum together.
func (n *Member) enrol(ctx context.Context, j *joining, r peerapi.JoinRequest, key [32]byte, ca *pki.CA, now time.Time) (der []byte, err error) {
	n.enrolling.Lock()
	defer n.enrolling.Unlock()
	cleared := j.gone.ID
	if *j, err = n.judgeJoin(r, key, now); err != nil {
		return nil, err
	}
	if j.gone.ID != cleared {
		return nil, api.Errorf(api.CodeNoLeader, "%s has changed meanwhile", r.Replace).WithHint("try again")
	}
	id := pki.Identity{Cluster: ca.Cluster(), Node: r.Node, Name: r.Name, Role: j.command.Role, Raft: !j.follow}
	if der, err = ca.Sign(r.CSR, id, now, certLife); err != nil {
		return nil, api.Errorf(api.CodeInvalid, "sign: %w", err)
	}
	if r.Replace != "" {
		defer n.dropRemoved(ctx)
	}
	if j.done {
		return der, nil
	}
	if cleared != "" {
		if err := n.survives(ctx, cleared, false); err != nil {
			return nil, err
		}
	}
	results, err := n.proposeJoin(ctx, j, r.Former)
	if err != nil {
		return nil, Outcome(err)
	}
	if results[0].Err != nil {
		return nil, results[0].Err
	}
	j.result = results[0]
	return der, failpoint.Err(failpoint.AdmitRegistered)
}

// answerTo is what a joiner is told of its cluster.
func (n *Member) answerTo(j joining) peerapi.JoinAnswer {
	answer := peerapi.JoinAnswer{
		Network: ipam.DefaultNetwork, Subnet: j.result.Subnet, Epoch: j.result.Epoch, Role: j.command.Role.String(), Leader: n.id.ID,
		Reserved: n.reservedWith(j.result.Subnet), CutOff: j.cutOff,
	}
	n.Store.View(func(s *ipam.State) {
		answer.Index = s.Index()
		if c, ok := s.Cluster(); ok {
			answer.Generation = c.Generation
		}
		if net, ok := s.Network(ipam.DefaultNetwork); ok {
			answer.NetworkPrefix = net.Prefix
		}
		for m := range s.Nodes() {
			if !m.Removed {
				answer.Members = append(answer.Members, peerapi.MemberInfo{ID: m.ID, Name: m.Name, Address: m.Address, Role: m.Role.String()})
			}
		}
	})
	return answer
}

// reservedWith returns the host ranges that were reserved by the entry that handed
// the subnet out.
func (n *Member) reservedWith(subnet netip.Prefix) (out []netip.Prefix) {
	n.Store.View(func(s *ipam.State) {
		sub, ok := s.Subnet(ipam.SubnetKey{Network: ipam.DefaultNetwork, Prefix: subnet})
		if !ok {
			return
		}
		for r := range s.AllReservations() {
			if r.Kind == ipam.ReservedOperator && r.Since == sub.Since {
				out = append(out, r.Prefix)
			}
		}
	})
	return out
}
