package joining

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/failpoint"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// enableNTP is suggested to a machine that tries to join.
var enableNTP = hint.AsRoot("timedatectl set-ntp true").Elsewhere()

const (
	// caKeyInterval is how often a voter without the CA's key asks for it.
	caKeyInterval = time.Second
	// caKeyTimeout bounds one request for the CA key.
	caKeyTimeout = 2 * time.Second
	// caKeyWait is how long a departing voter waits for one of the remaining voters to obtain the CA key.
	caKeyWait = 5 * time.Second
)

// KeepCAKey fetches the CA key once this node is a voter or a standby, so that it can sign certificates if it becomes
// the leader.
func (a *Admitter) KeepCAKey(ctx context.Context) error {
	for {
		// A follower needs no key. If it is promoted, it restarts and runs this function again.
		if _, err := a.member.TLS.CA(); err == nil || a.member.Follows() {
			return nil
		}
		if a.member.MayHoldCAKey(a.id.ID) {
			if _, err := a.caKey(ctx); err != nil {
				a.log.Debug("the CA's key was not handed over yet", "err", err)
			}
		}
		if !chans.Wait(ctx, chans.NextTick(caKeyInterval)) {
			return nil
		}
	}
}

// caKey returns the CA with its private key, fetching the key if this node lacks it. It tries all other voters, because
// the current leader may lack the key too.
func (a *Admitter) caKey(ctx context.Context) (*pki.CA, error) {
	ca, err := a.member.TLS.CA()
	if err == nil || a.member.Port == nil {
		return ca, err
	}
	if ca, err = a.fetchCA(ctx); err != nil {
		return nil, fmt.Errorf("this node does not have the CA key and cannot fetch it from another voter: %w", err)
	}
	if err := failpoint.Err(failpoint.CAKeyReceived); err != nil {
		return nil, err
	}
	return ca, a.member.TLS.SaveCA(ca)
}

// fetchCA asks the other voters for the CA key, one after the other, until one of them returns it.
func (a *Admitter) fetchCA(ctx context.Context) (ca *pki.CA, err error) {
	err = errors.New("no other node votes")
	for _, other := range a.member.Store.Peers() {
		if other.ID == a.id.ID || !other.Voter {
			continue
		}
		asking, cancel := context.WithTimeout(ctx, caKeyTimeout)
		var key []byte
		key, err = a.member.Client(other.ID, other.Address).CAKey(asking)
		cancel()
		if err != nil {
			continue
		}
		if ca, err = pki.LoadCA(pki.EncodeCerts(a.member.TLS.Roots()[0]), key); err == nil {
			break
		}
	}
	return ca, err
}

// SecureCAKey waits until a voter other than the departing node holds the CA key. It fails if no such voter is found,
// because nodes cannot join without the key. On a non-voter it does nothing.
func (a *Admitter) SecureCAKey(ctx context.Context, going ipam.NodeID) error {
	if a.member.Port == nil || !a.member.Votes(a.id.ID) || !a.member.Votes(going) {
		return nil
	}
	if going != a.id.ID {
		_, err := a.caKey(ctx) // fetches the key if this node lacks it
		return lastKey(err)
	}
	ctx, cancel := context.WithTimeout(ctx, caKeyWait)
	defer cancel()
	for {
		if _, err := a.fetchCA(ctx); err == nil || !chans.Sleep(ctx, 100*time.Millisecond) {
			return lastKey(err)
		}
	}
}

func lastKey(err error) error {
	if err == nil {
		return nil
	}
	return api.Errorf(api.CodeConflict, "no other voter has the CA key yet, which new nodes need to join: %w", err).WithHint("try again")
}

// CAKey implements peerapi.Members.
func (a *Admitter) CAKey(_ context.Context, c peerapi.Caller) ([]byte, error) {
	if !a.member.MayHoldCAKey(c.Node) {
		return nil, api.Errorf(api.CodeDenied, "%s does not vote", c.Name)
	}
	ca, err := a.member.TLS.CA()
	if err != nil {
		return nil, api.Errorf(api.CodeNoLeader, "this node has no CA key: %v", err)
	}
	return ca.KeyPEM()
}

// RenewCertificate implements peerapi.Members.
func (a *Admitter) RenewCertificate(ctx context.Context, c peerapi.Caller, csr []byte) ([][]byte, error) {
	ca, err := a.member.TLS.CA()
	if err != nil {
		return nil, api.Errorf(api.CodeNoLeader, "this node cannot sign: %v", err)
	}
	m := a.member.Node(c.Node)
	if m.Role == 0 || m.Removed {
		return nil, api.Errorf(api.CodeDenied, "%s is not a member", c.Name)
	}
	// A follower that was promoted to server needs a certificate that allows Raft.
	id := pki.Identity{Cluster: ca.Cluster(), Node: c.Node, Name: c.Name, Role: m.Role, Raft: c.Raft || m.Role == ipam.RoleServer}
	if released, err := a.releaseFromRaft(ctx, c, csr); err != nil {
		return nil, err
	} else if released {
		id.Role, id.Raft = pki.RoleNode, false
	}
	der, err := ca.Sign(csr, id, time.Now(), pki.LeafLife)
	if err != nil {
		return nil, err
	}
	return [][]byte{der}, nil
}

// signByProof is the server side of membership.RenewByProof. It replaces only certificates that are not valid yet;
// renewing an expired certificate requires a token.
func (a *Admitter) signByProof(ctx context.Context, r peerapi.JoinRequest) (peerapi.JoinAnswer, error) {
	id, err := a.member.TLS.VerifyProof(pki.Proof{Certificate: r.Certificate, Signature: r.Proof}, r.CSR)
	if err != nil {
		return peerapi.JoinAnswer{}, ipam.ErrTokenInvalid
	}
	if leaf, err := x509.ParseCertificate(r.Certificate); err != nil || !time.Now().Before(leaf.NotBefore) {
		return peerapi.JoinAnswer{}, api.Errorf(api.CodeDenied, "the certificate of %s is already valid by this control node's clock", id.Name).WithHint("on both machines: " + enableNTP.Quoted())
	}
	chain, err := a.RenewCertificate(ctx, peerapi.Caller{Node: id.Node, Name: id.Name, Raft: id.Raft}, r.CSR)
	answer := peerapi.JoinAnswer{Cluster: id.Cluster, Chain: chain, CA: a.member.TLS.Roots()[0].Raw, Role: id.Role.String()}
	// The client rejects an answer that lacks the network and the subnet.
	a.member.Store.View(func(s *ipam.State) {
		network, _ := s.Network(ipam.DefaultNetwork)
		subnet, _ := s.SubnetIn(ipam.DefaultNetwork, id.Node)
		answer.NetworkPrefix, answer.Subnet = network.Prefix, subnet.Prefix
	})
	return answer, err
}

// releaseFromRaft undoes the promotion of the remote node c. The node asks for this by requesting a certificate without
// Raft access. releaseFromRaft then removes the node from Raft and gives it the role "node".
//
// It reports whether the node was released. A voter is never released. The call is idempotent.
func (a *Admitter) releaseFromRaft(ctx context.Context, c peerapi.Caller, csr []byte) (bool, error) {
	request, err := pki.ParseRequest(csr)
	if err != nil {
		return false, nil // Sign refuses a bad request
	}
	asksToFollow := !request.Identity.Raft && request.Identity.Role == pki.RoleNode
	if !c.Raft || !asksToFollow || a.member.Votes(c.Node) {
		return false, nil
	}
	if err := a.member.ChangeRaft(ctx, raftstore.Change{Op: raftstore.ChangeRemove, Node: c.Node}); err != nil {
		return false, membership.Outcome(err)
	}
	return true, a.member.SetRole(ctx, c.Node, ipam.RoleNode)
}
