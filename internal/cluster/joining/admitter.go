package joining

import (
	"context"
	"crypto/sha256"
	"errors"
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/base/failpoint"
	"stellar.io/stellar/internal/cluster/candidates"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/ipam"
)

// Admitter is the server's side of joining: it admits machines and signs their certificates.
type Admitter struct {
	member *membership.Member
	host   Host
	id     membership.Identity
	log    *slog.Logger

	ranges    knownRanges
	enrolling sync.Mutex // serializes joins while this node leads; see enrol
}

// NewAdmitter returns the admitter of a member.
func NewAdmitter(m *membership.Member, host Host) *Admitter {
	return &Admitter{member: m, host: host, id: m.Identity(), log: m.Logger()}
}

// A join is fully validated before anything is proposed, so a refused join leaves no Raft entry. The leader validates
// one join at a time, so that two machines cannot use the same token or name. Other nodes reject requests that are
// certainly invalid, and forward the rest to the leader.

// Gate implements peerapi.Gate.
func (a *Admitter) Gate(ctx context.Context, from netip.Addr) (forgive func(), err error) {
	if forgive, err = a.member.Port.EnterJoin(ctx, from); err != nil {
		return nil, api.Errorf(api.CodeDenied, "%w", err)
	}
	return forgive, nil
}

// Join implements peerapi.Joins.
func (a *Admitter) Join(ctx context.Context, r peerapi.JoinRequest) (peerapi.JoinAnswer, error) {
	if r.TokenID == "" && len(r.Proof) > 0 {
		return a.signByProof(ctx, r)
	}
	if err := a.checkToken(r, false); err != nil {
		return peerapi.JoinAnswer{}, err
	}
	// A new cluster's state has a low level, so the comparison in evaluate alone would admit such a machine.
	if version := ipam.Version(r.Version); version.Level() < membership.OldestLevel {
		return peerapi.JoinAnswer{}, errOldJoiner(version)
	}
	if !a.member.Leads() {
		if _, passedOn := peerapi.CallerOf(ctx); passedOn {
			return peerapi.JoinAnswer{}, api.Errorf(api.CodeNoLeader, "this node is not the leader")
		}
		if r.Replace == a.id.Name && r.Node != a.id.ID {
			return peerapi.JoinAnswer{}, a.askAnother()
		}
		c, err := a.member.Leader()
		if err != nil {
			return peerapi.JoinAnswer{}, err
		}
		r.From = peer.JoinerOf(ctx)
		return c.Join(ctx, r)
	}
	// A new leader's state may lack a token that was made a moment ago.
	if err := a.member.Store.LinearizableRead(ctx); err != nil {
		return peerapi.JoinAnswer{}, membership.Outcome(err)
	}
	if err := a.checkToken(r, true); err != nil {
		return peerapi.JoinAnswer{}, err
	}
	now := time.Now()
	if skew := now.Sub(r.Time).Abs(); skew > joinClockSkew {
		return peerapi.JoinAnswer{}, api.Errorf(api.CodeInvalid, "the joining node's clock is off by %s", skew.Round(time.Second)).WithHint("certificates depend on the time, so set the clock of the machine that is wrong: " + enableNTP.Quoted())
	}
	req, err := pki.ParseRequest(r.CSR)
	if err != nil {
		return peerapi.JoinAnswer{}, api.Errorf(api.CodeInvalid, "certificate request: %v", err)
	}
	if err := a.member.AdoptAddress(peer.JoinedAt(ctx), peer.JoinerOf(ctx)); err != nil {
		return peerapi.JoinAnswer{}, err
	}
	answer, err := a.admitJoin(ctx, r, req.KeyHash, now)
	if errors.Is(err, ipam.ErrNoAvailableSubnets) {
		err = a.explainFullRange(ctx, err)
	}
	return answer, err
}

// checkToken rejects a token that is revoked or has the wrong secret. Only the leader rejects an unknown token, because
// other replicas may be behind.
func (a *Admitter) checkToken(r peerapi.JoinRequest, leads bool) (err error) {
	a.member.Store.View(func(s *ipam.State) {
		switch t, known := s.Token(r.TokenID); {
		case !known && !leads:
		case !known, !t.Has(sha256.Sum256(r.Secret[:])):
			err = ipam.ErrTokenInvalid
		case t.Revoked:
			err = ipam.ErrTokenRevoked
		case leads && time.Until(time.Unix(t.Expires, 0)) > maxTokenLife:
			err = api.Errorf(api.CodeDenied, "token %s exceeds the maximum lifetime: it was created while a clock was ahead", t.ID).
				WithHint("stellar cluster token revoke " + t.ID + "; then create a new token")
		}
	})
	return err
}

// admitJoin registers the member, signs its certificate and adds it to Raft.
func (a *Admitter) admitJoin(ctx context.Context, r peerapi.JoinRequest, key [32]byte, now time.Time) (peerapi.JoinAnswer, error) {
	if err := failpoint.Err(failpoint.AdmitRegister); err != nil {
		return peerapi.JoinAnswer{}, err
	}
	if r.Router {
		return a.admitRouter(ctx, r, key, now)
	}
	j, err := a.evaluate(r, key, now)
	if errors.Is(err, ipam.ErrNoAvailableSubnets) { // The machine's former subnet may be the only one that can be freed.
		if err := a.endQuarantine(ctx, r); err != nil {
			return peerapi.JoinAnswer{}, err
		}
		j, err = a.evaluate(r, key, now)
	}
	if err != nil {
		return peerapi.JoinAnswer{}, err
	}
	// This check can take seconds, so it runs before enrol takes the lock.
	if err := a.mayReplace(ctx, j); err != nil {
		return peerapi.JoinAnswer{}, err
	}
	if !j.done {
		if err := a.prepare(ctx, r); err != nil {
			return peerapi.JoinAnswer{}, err
		}
	}
	if err := a.dialBackJoiner(ctx, &r, j); err != nil {
		return peerapi.JoinAnswer{}, err
	}
	ca, err := a.caKey(ctx)
	if err != nil {
		return peerapi.JoinAnswer{}, api.Errorf(api.CodeNoLeader, "sign: %w", err).WithHint("try again")
	}
	der, err := a.enrol(ctx, &j, r, key, ca, now)
	if err != nil {
		return peerapi.JoinAnswer{}, err
	}
	if err := a.endQuarantine(ctx, r); err != nil {
		return peerapi.JoinAnswer{}, err
	}
	if err := failpoint.Err(failpoint.AdmitSigned); err != nil {
		return peerapi.JoinAnswer{}, err
	}
	if !j.follow {
		if err := a.member.Store.AddServer(ctx, r.Node, peer.RaftAddress(r.Node, r.Address)); err != nil {
			return peerapi.JoinAnswer{}, membership.Outcome(err)
		}
	}
	failpoint.Hit(failpoint.AdmitAdded)
	answer := a.answerTo(j, ca, der)
	if len(r.Callback) > 0 && !r.Hidden {
		answer.Reached = r.Address
	}
	answer.Hidden = r.Hidden
	return answer, nil
}

// enrol commits a join and returns the new node's certificate. It first validates the request again while holding
// a.enrolling. A join that is already committed is not proposed again.
//
// If the join replaces a node, the lock is held until that node has left Raft. This prevents concurrent replacements
// from breaking the quorum.
func (a *Admitter) enrol(ctx context.Context, j *admission, r peerapi.JoinRequest, key [32]byte, ca *pki.CA, now time.Time) (der []byte, err error) {
	a.enrolling.Lock()
	defer a.enrolling.Unlock()
	cleared := j.gone.ID
	if *j, err = a.evaluate(r, key, now); err != nil {
		return nil, err
	}
	if j.gone.ID != cleared {
		return nil, api.Errorf(api.CodeNoLeader, "member %s changed during the join", r.Replace).WithHint("try again")
	}
	id := pki.Identity{Cluster: ca.Cluster(), Node: r.Node, Name: r.Name, Role: j.command.Role, Raft: !j.follow}
	if der, err = ca.Sign(r.CSR, id, now, pki.LeafLife); err != nil {
		return nil, api.Errorf(api.CodeInvalid, "sign: %w", err)
	}
	if r.Replace != "" {
		defer a.member.DropRemoved(ctx)
	}
	if j.done {
		return der, nil
	}
	if cleared != "" {
		if err := a.member.CheckQuorumWithout(ctx, cleared, false); err != nil {
			return nil, err
		}
	}
	if err := a.proposeJoin(ctx, j, r.Former); err != nil {
		return nil, err
	}
	return der, failpoint.Err(failpoint.AdmitRegistered)
}

// answerTo returns the answer to an admitted join; der is the joiner's certificate.
func (a *Admitter) answerTo(j admission, ca *pki.CA, der []byte) peerapi.JoinAnswer {
	answer := peerapi.JoinAnswer{
		Network: ipam.DefaultNetwork, Subnet: j.result.Subnet, Epoch: j.result.Epoch, Role: j.command.Role.String(), Leader: a.id.ID,
		Reserved: a.reservedWith(j.result.Subnet), CutOff: j.cutOff, LostServices: j.lostServices,
		Cluster: ca.Cluster(), Chain: [][]byte{der}, CA: a.member.TLS.Roots()[0].Raw,
	}
	a.member.Store.View(func(s *ipam.State) {
		answer.Index = s.Index()
		answer.Generation, _ = s.Generation()
		network, _ := s.Network(ipam.DefaultNetwork)
		answer.NetworkPrefix = network.Prefix
		for m := range s.Nodes() {
			if !m.Removed {
				answer.Members = append(answer.Members, peerapi.MemberInfo{ID: m.ID, Name: m.Name, Address: m.Address, Role: m.Role.String()})
			}
		}
	})
	return answer
}

// reservedWith returns the host ranges that were reserved in the same Raft entry that allocated subnet.
func (a *Admitter) reservedWith(subnet netip.Prefix) (out []netip.Prefix) {
	a.member.Store.View(func(s *ipam.State) {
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

// dialBackJoiner checks whether a joining machine is reachable, and records the result in r.
func (a *Admitter) dialBackJoiner(ctx context.Context, r *peerapi.JoinRequest, j admission) error {
	if len(r.Callback) != candidates.NonceSize {
		return nil
	}
	from := r.From
	if !from.IsValid() {
		from = peer.JoinerOf(ctx)
	}
	at := candidates.FindJoiner(ctx, r.Address, from, r.Callback, j.command.Role == ipam.RoleServer)
	switch {
	case at != "":
		r.Address = at
	case ctx.Err() != nil: // The request was cancelled, so the dial-back is inconclusive.
		return ctx.Err()
	default:
		a.log.Info("cannot dial the joining machine: it will follow a control node", "node", r.Name, "address", r.Address, "from", from)
		r.Hidden, r.Follow = true, true
	}
	return nil
}
