package joining

import (
	"context"
	"crypto/sha256"
	"errors"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/ipam"
)

// A join token admits one machine, usually as a new member. Extra checks stop the token's holder from displacing an
// existing member:
//   - To rejoin as an existing member, the machine must prove that it has that member's key. Knowing the ID is not
//     enough, because IDs are public.
//   - The machine may replace a member only if that member is down.
//
// An operator can waive these checks for one member with `cluster token create --replace NAME` (see ipam.Token.Names).

// admission describes a join request that has passed validation against the replicated state.
type admission struct {
	command ipam.JoinNode
	token   ipam.Token
	follow  bool
	result  ipam.Result
	done    bool      // the same join was committed before
	gone    ipam.Node // the member being replaced, if any
	cutOff  []string  // the clients that lose access with the replaced member
	// lostServices holds the replaced member's external services; see project.ExternalServicesOf.
	lostServices map[string]string
}

// evaluate returns what a join would do, or why it is refused. It changes nothing and does not block.
func (a *Admitter) evaluate(r peerapi.JoinRequest, key [32]byte, now time.Time) (j admission, err error) {
	mode, err := a.modeOf(r)
	if err != nil {
		return j, err
	}
	j.command = ipam.JoinNode{
		RegisterNode: ipam.RegisterNode{Node: r.Node, Name: r.Name, MachineID: r.MachineID, Address: r.Address, Version: ipam.Version(r.Version), Mode: mode},
		TokenID:      r.TokenID, SecretHash: sha256.Sum256(r.Secret[:]), KeyHash: key, Now: now.Unix(),
		Network: ipam.DefaultNetwork, Replace: r.Replace,
	}
	var known ipam.Node
	joinedBy := false // whether the member used the same key in an earlier join
	a.member.Store.View(func(s *ipam.State) {
		if c, _ := s.Cluster(); j.command.Version.Level() < c.Level {
			j.result.Err = errOldJoiner(j.command.Version)
			return
		}
		j.command.HostRanges = reservable(s, r.HostRanges)
		j.token, _ = s.Token(r.TokenID)
		j.command.Role = j.token.Role
		if r.Hidden {
			j.command.Role = ipam.RoleNode // A server must be reachable for Raft.
		}
		if m, ok := s.Node(r.Node); ok && !m.Removed {
			known, j.command.Role = m, m.Role // A token never changes an existing member's role.
		}
		j.result, j.done = j.command.Judge(s)
		if m, ok := s.NodeByName(r.Name); ok && m.ID != r.Node && errors.Is(j.result.Err, ipam.ErrNodeExists) {
			j.result.Err = errNameTaken(r.Name)
		}
		if errors.Is(j.result.Err, ipam.ErrNodeNotFound) {
			j.result.Err = api.Errorf(api.CodeNotFound, "%w", j.result.Err).WithHint("on " + a.id.Name + ": `stellar node ls`")
		}
		if j.result.Err != nil || j.done {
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
	rejoins := known.ID != "" && !j.done
	needsProof := rejoins && !joinedBy && !j.token.Names(known.ID)
	if needsProof && !a.provesKey(r) {
		return j, api.Errorf(api.CodeDenied, "%s is already a member, and the joining machine does not have that member's key", known.Name).
			WithHint("if it is the same machine, join with a token from a control node: `stellar cluster token create --replace " + known.Name + "`")
	}
	j.follow, err = a.toFollow(r, j.command.Role)
	return j, err
}

// errOldJoiner returns the error for a machine whose program cannot work with this cluster.
func errOldJoiner(version ipam.Version) error {
	return api.Errorf(api.CodeConflict, "version %s of Stellar is too old for this cluster", version).
		WithHint("install the cluster's version on the joining machine; `stellar node ls` shows the versions")
}

// errNameTaken returns the error for a name that another member has. This happens when a machine was reinstalled, or
// when two machines share a host name.
func errNameTaken(name string) error {
	return api.Errorf(api.CodeConflict, "%s: %w", name, ipam.ErrNodeExists).WithHint("if this machine takes its place: " + api.HintRepeat("--replace "+name) +
		"; otherwise give it another name: " + hint.SetConfig("node-name", "NAME").Elsewhere().Quoted())
}

// mayReplace checks that a joining machine may replace the member j.gone. The cluster must keep its quorum without that
// member. If the member is still alive, the join token must name it explicitly.
//
// The leader cannot process its own replacement. If another server forwarded such a request, mayReplace transfers
// leadership and returns an error, so that the joining machine retries with the new leader.
func (a *Admitter) mayReplace(ctx context.Context, j admission) error {
	if j.done || j.gone.ID == "" {
		return nil
	}
	if err := a.member.CheckQuorumWithout(ctx, j.gone.ID, false); err != nil {
		return err
	}
	if !j.token.Names(j.gone.ID) {
		alive, err := a.member.Alive(ctx, j.gone)
		if err != nil {
			return err
		}
		if alive {
			return api.Errorf(api.CodeConflict, "%s is alive, and this token can replace only a lost member", j.gone.Name).
				WithHint("switch that machine off, or join with a token from a control node: `stellar cluster token create --replace " + j.gone.Name + "`")
		}
	}
	if j.gone.ID != a.id.ID {
		return nil
	}
	if _, passedOn := peerapi.CallerOf(ctx); !passedOn {
		return a.askAnother()
	}
	if err := a.member.HandOver(ctx, j.gone.ID, false); err != nil {
		return err
	}
	return api.Errorf(api.CodeNoLeader, "%s was the leader and has transferred leadership so that it can be replaced", j.gone.Name).WithHint("try again")
}

// askAnother returns an error that tells the operator to join through another server. It is used when `cluster join
// --replace NAME` is sent to the server NAME itself. That server would be removed before it could reply.
func (a *Admitter) askAnother() error {
	return api.Errorf(api.CodeConflict, "%s cannot handle its own replacement", a.id.Name).
		WithHint("join through another control node; `stellar node ls` lists the control nodes")
}

// toFollow reports whether a joining node should become a follower instead of a Raft member. A node becomes a follower
// on request, or when Raft already has maxNonvoters non-voters. toFollow returns an error if such a node presents a
// token with the server role.
func (a *Admitter) toFollow(r peerapi.JoinRequest, role ipam.Role) (bool, error) {
	others, listed := 0, false
	for _, m := range a.member.Store.Peers() {
		listed = listed || m.ID == r.Node
		if !m.Voter {
			others++
		}
	}
	switch {
	case listed || !r.Follow && others < maxNonvoters:
		return false, nil
	case role == ipam.RoleServer && r.Follow:
		return false, api.Errorf(api.CodeInvalid, "--follow needs a token with role node, but this token has role server").
			WithHint("create one on a control node: `stellar cluster token create --role node`")
	case role == ipam.RoleServer:
		return false, api.Errorf(api.CodeConflict, "Raft already has the maximum of %d non-voting members", others).
			WithHint("join as a follower, with a token from a control node: `stellar cluster token create --role node`")
	}
	return true, nil
}

// provesKey reports whether the request is signed with the private key of the member r.Node.
func (a *Admitter) provesKey(r peerapi.JoinRequest) bool {
	id, err := a.member.TLS.VerifyProof(pki.Proof{Certificate: r.Certificate, Signature: r.Proof}, r.CSR)
	return err == nil && id.Node == r.Node
}

// modeOf is the mode in which a joining node is admitted.
func (a *Admitter) modeOf(r peerapi.JoinRequest) (m ipam.Mode, err error) {
	a.member.Store.View(func(s *ipam.State) {
		net, _ := s.Network(ipam.DefaultNetwork)
		switch known, ok := s.Node(r.Node); {
		case ok && !known.Removed:
			m = known.Mode
		case r.ModeImplied:
			m = ipam.ImpliedMode(net.SubnetBits)
		default:
			m, err = r.Mode, membership.CheckMode(r.Mode, net.SubnetBits)
		}
	})
	return m, err
}

// maxNonvoters is the maximum number of non-voting Raft members. It is limited because even an idle leader sends each
// member about 20 messages per second. Additional nodes follow a server instead.
const maxNonvoters = 64
