package membership

import (
	"context"
	"crypto/sha256"
	"errors"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/ipam"
)

// A token makes one machine a member. What it may do to a member beyond that:
//
//   - who was one joins again as itself when it shows the key that it had: its ids are no
//     secret;
//   - a machine takes the place of one that the cluster has lost;
//   - a token that names a member (ipam.Token.Names) does both without a proof, and also
//     to one that is alive.

// lostPatience is how long a member has to answer before it counts as lost, when neither
// Raft nor a server that it follows hears it.
const lostPatience = time.Second

// joining is a join that the state allows.
type joining struct {
	command ipam.JoinNode
	token   ipam.Token
	follow  bool
	result  ipam.Result
	done    bool      // the result is what the node has already
	gone    ipam.Node // whose place it takes; zero: nobody's
	cutOff  []string  // the clients that ended with gone
}

// judgeJoin says what a join would do, or why it is refused. It changes nothing and does not
// wait.
func (n *Member) judgeJoin(r peerapi.JoinRequest, key [32]byte, now time.Time) (j joining, err error) {
	mode, err := n.modeOf(r)
	if err != nil {
		return j, err
	}
	j.command = ipam.JoinNode{
		RegisterNode: ipam.RegisterNode{Node: r.Node, Name: r.Name, MachineID: r.MachineID, Address: r.Address, Version: ipam.Version(r.Version), Mode: mode},
		TokenID:      r.TokenID, SecretHash: sha256.Sum256(r.Secret[:]), KeyHash: key, Now: now.Unix(),
		Network: ipam.DefaultNetwork, Replace: r.Replace, HostRanges: r.HostRanges,
	}
	var known ipam.Node
	joinedBy := false // the key is the one that the member once joined with
	n.Store.View(func(s *ipam.State) {
		if c, _ := s.Cluster(); j.command.Version.Level() < c.Level {
			j.result.Err = api.Errorf(api.CodeConflict, "version %s of Stellar is too old for this cluster", j.command.Version).
				WithHint("install on the joining machine what the members run: `stellar node ls` shows it")
			return
		}
		j.token, _ = s.Token(r.TokenID)
		j.command.Role = j.token.Role
		if r.Hidden {
			j.command.Role = ipam.RoleNode // Raft calls its members
		}
		if m, ok := s.Node(r.Node); ok && !m.Removed {
			known, j.command.Role = m, m.Role // a token gives a member no other role
		}
		if j.result, j.done = j.command.Judge(s); j.result.Err != nil || j.done {
			return
		}
		if m, ok := s.NodeByName(r.Replace); ok && m.ID != r.Node {
			j.gone = m
		}
		for t := range s.Tokens() {
			joinedBy = joinedBy || t.UsedBy == r.Node && t.KeyHash == key
		}
	})
	if err := j.result.Err; err != nil {
		return j, err
	}
	if known.ID != "" && !j.done && !joinedBy && !j.token.Names(known.ID) {
		if id, err := n.tls.VerifyProof(pki.Proof{Certificate: r.Certificate, Signature: r.Proof}, r.CSR); err != nil || id.Node != r.Node {
			return j, api.Errorf(api.CodeDenied, "%s is a member, and the machine that asks has not shown that member's key", known.Name).
				WithHint("if it is that machine, join with a token for its place: stellar cluster token create --replace " + known.Name)
		}
	}
	j.follow, err = n.toFollow(r, j.command.Role)
	return j, err
}

// mayReplace refuses a join that would take the place of a member which is alive and which
// the token does not name, or whose loss the cluster would not survive. A leader that is to
// be replaced hands over first: the joiner asks again and is admitted by its successor.
func (n *Member) mayReplace(ctx context.Context, j joining) error {
	if j.done || j.gone.ID == "" {
		return nil
	}
	if err := n.survives(ctx, j.gone.ID, false); err != nil {
		return err
	}
	if !j.token.Names(j.gone.ID) {
		alive, err := n.answers(ctx, j.gone)
		if err != nil {
			return err
		}
		if alive {
			return api.Errorf(api.CodeConflict, "%s is alive, and this token replaces only a machine that the cluster has lost", j.gone.Name).
				WithHint("switch it off, or make a token for its place: stellar cluster token create --replace " + j.gone.Name)
		}
	}
	if j.gone.ID != n.id.ID {
		return nil
	}
	if _, passedOn := peerapi.CallerOf(ctx); !passedOn {
		return n.askAnother()
	}
	if err := n.handOver(ctx, j.gone.ID, false); err != nil {
		return err
	}
	return api.Errorf(api.CodeNoLeader, "%s led and is to be replaced: it has handed over", j.gone.Name).WithHint("try again")
}

// askAnother refuses a join that would end this node: its answer would not arrive.
func (n *Self) askAnother() error {
	return api.Errorf(api.CodeConflict, "%s is the node that is to be replaced, and could not answer any more", n.id.Name).
		WithHint("join at another server: `stellar node ls` shows them")
}

// answers reports whether a member is alive: its certificate answers at its address, or Raft
// or a server that it follows hears it. This node leads.
func (n *Member) answers(ctx context.Context, m ipam.Node) (bool, error) {
	if m.ID == n.id.ID {
		return true, nil
	}
	began := time.Now()
	calling, cancel := context.WithTimeout(ctx, lostPatience)
	defer cancel()
	if n.Port != nil && m.Address != "" {
		if _, err := n.client(m.ID, m.Address).WhoAmI(calling); spoke(err) {
			return true, nil
		}
	}
	for {
		switch other := n.peerOf(m.ID); {
		case other.ID == "":
			return n.whoFollows(ctx).heard[m.ID], ctx.Err()
		case other.LastContact >= 0 && other.LastContact < time.Since(began):
			return true, nil
		case other.State == api.RaftSilent:
			return false, nil
		}
		select { // it was heard a moment ago
		case <-ctx.Done():
			return false, ctx.Err()
		case <-time.After(enterPoll / 5):
		}
	}
}

// spoke tells whether the node that was called is there, whatever it said: its certificate
// was in order before it could refuse the call, or has expired.
func spoke(err error) bool {
	switch api.CodeOf(err) {
	case api.CodeUnreachable, api.CodeUnknownOutcome, api.CodeTimeout:
		return errors.Is(err, peer.ErrRefused) || outOfDate(err)
	}
	return true
}

// toFollow decides whether a node that joins is to follow a server: when it asks for it,
// when it was a follower before, and when Raft has enough members. What may become a
// server is told so instead.
func (n *Member) toFollow(r peerapi.JoinRequest, role ipam.Role) (bool, error) {
	others, listed := 0, false
	for _, m := range n.Store.Peers() {
		listed = listed || m.ID == r.Node
		if !m.Voter {
			others++
		}
	}
	switch {
	case listed || !r.Follow && others < maxNonvoters:
		return false, nil
	case role == ipam.RoleServer && r.Follow:
		return false, api.Errorf(api.CodeInvalid, "the token is for a server, and a server has its part in Raft").
			WithHint("a token for a node that follows: stellar cluster token create --role node")
	case role == ipam.RoleServer:
		return false, api.Errorf(api.CodeConflict, "Raft has %d members that do not vote, which is as many as it takes", others).
			WithHint("join as a node that follows a server: stellar cluster token create --role node")
	}
	return true, nil
}

// RenewCertificate implements peerapi.Members.
func (n *Member) RenewCertificate(ctx context.Context, c peerapi.Caller, csr []byte) ([][]byte, error) {
	ca, err := n.tls.CA()
	if err != nil {
		return nil, api.Errorf(api.CodeNoLeader, "this node cannot sign: %v", err)
	}
	var role ipam.Role
	n.Store.View(func(s *ipam.State) {
		if m, ok := s.Node(c.Node); ok && !m.Removed {
			role = m.Role
		}
	})
	if role == 0 {
		return nil, api.Errorf(api.CodeDenied, "%s is no member", c.Name)
	}
	// A follower that was made a server is to enter Raft.
	id := pki.Identity{Cluster: ca.Cluster(), Node: c.Node, Name: c.Name, Role: role, Raft: c.Raft || role == ipam.RoleServer}
	if released, err := n.releaseFromRaft(ctx, c, csr); err != nil {
		return nil, err
	} else if released {
		id.Role, id.Raft = pki.RoleNode, false
	}
	der, err := ca.Sign(csr, id, time.Now(), certLife)
	if err != nil {
		return nil, err
	}
	return [][]byte{der}, nil
}
