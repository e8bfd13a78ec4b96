package membership

import (
	"context"
	"errors"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/ipam"
)

const (
	// clockPoll is how often the node checks whether its certificate is due for renewal. It polls because a single long
	// timer would miss a change of the system clock.
	clockPoll = 5 * time.Second
	// proofTimeout bounds one request of RenewByProof.
	proofTimeout = 10 * time.Second
)

// OpenTLS returns the certificate store that is in use, or opens it from disk if none is in use yet.
func (n *Self) OpenTLS() (*pki.Store, error) {
	if tls := n.certs.Load(); tls != nil {
		return tls, nil
	}
	return pki.Open(n.Path(TLSDir), pki.Options{Logger: n.log, ClockPoll: clockPoll})
}

// UseTLS opens the node's certificate store and makes it available through the Certificates method. If the certificates
// are missing, it returns an error that includes hint.
func (n *Self) UseTLS(hint string) (*pki.Store, error) {
	tls, err := n.OpenTLS()
	if err != nil {
		return nil, err
	}
	if _, ok := tls.Identity(); !ok {
		return nil, errors.New("the cluster's certificates are missing from the data directory: " + hint)
	}
	n.certs.Store(tls)
	return tls, nil
}

// CertIdentity is the identity for which this node requests a certificate.
func (n *Self) CertIdentity(cluster string, role pki.Role) pki.Identity {
	// The leader may issue a certificate with fewer rights than requested.
	return pki.Identity{Cluster: cluster, Node: n.id.ID, Name: n.id.Name, Role: role, Raft: true}
}

// CreateCA creates the CA of a new cluster and this node's certificate. It first deletes any files left by an
// interrupted attempt.
func (n *Self) CreateCA(cluster string) error {
	tls, err := n.OpenTLS()
	if err != nil {
		return err
	}
	if err := tls.Clear(); err != nil {
		return err
	}
	ca, err := pki.NewCA(cluster, time.Now())
	if err != nil {
		return err
	}
	return SelfSign(tls, ca, n.CertIdentity(cluster, pki.RoleServer))
}

// SelfSign saves the CA's key in tls, and then signs and installs a certificate for id.
func SelfSign(tls *pki.Store, ca *pki.CA, id pki.Identity) error {
	if err := tls.SaveCA(ca); err != nil {
		return err
	}
	csr, err := tls.Request(id)
	if err != nil {
		return err
	}
	der, err := ca.Sign(csr, id, time.Now(), pki.LeafLife)
	if err != nil {
		return err
	}
	roots, err := pki.ParseCerts(ca.CertPEM())
	if err != nil {
		return err
	}
	return tls.Install(der, roots)
}

// renew returns a new certificate for this node. It signs the request locally if this node has the CA key, and asks a
// server otherwise.
func (n *Member) renew(ctx context.Context, csr []byte) ([]byte, error) {
	id, _ := n.TLS.Identity()
	if ca, err := n.TLS.CA(); err == nil {
		return ca.Sign(csr, id, time.Now(), pki.LeafLife)
	}
	if errors.Is(n.TLS.Check(), pki.ErrNotYetValid) {
		var servers []string
		for _, m := range n.otherNodes() {
			if m.Role == ipam.RoleServer {
				servers = append(servers, m.Address)
			}
		}
		return RenewByProof(ctx, n.TLS, servers, csr)
	}
	return n.SignedByLeader(ctx, csr)
}

// SignedByLeader has the leader sign a certificate request of this node.
func (n *Member) SignedByLeader(ctx context.Context, csr []byte) ([]byte, error) {
	c, err := n.Leader()
	if err != nil {
		return nil, err
	}
	chain, err := c.RenewCertificate(ctx, csr)
	if err != nil {
		return nil, err
	}
	return chain[0], nil
}

// If a certificate is signed while the clock is ahead, its start date lies in the future. Other nodes reject it, so its
// owner cannot connect to renew it in the normal way. The owner uses the join RPC instead, and proves possession of the
// certificate's key in place of a token.
//
// This gives the owner no new rights, because the future-dated certificate would eventually become valid anyway.

// RenewByProof obtains a replacement for a future-dated certificate, which results from a wrong clock at signing time.
// The node authenticates by proving that it has the certificate's private key. The servers are tried in order.
func RenewByProof(ctx context.Context, tls *pki.Store, servers []string, csr []byte) ([]byte, error) {
	hash, err := tls.CAHash()
	if err != nil {
		return nil, err
	}
	proof, err := tls.Prove(csr)
	if err != nil {
		return nil, err
	}
	id, _ := tls.Identity()
	request := peerapi.JoinRequest{Node: id.Node, Name: id.Name, Mode: ipam.ModeBridge, CSR: csr, Certificate: proof.Certificate, Proof: proof.Signature}
	err = errors.New("no control node is known")
	for _, address := range servers {
		hc := peer.JoinClient(pki.Token{Cluster: id.Cluster, CAHash: hash}, address)
		asking, cancel := context.WithTimeout(ctx, proofTimeout)
		var answer peerapi.JoinAnswer
		answer, err = peerapi.NewClient(hc, "https://"+address, address).Join(asking, request)
		cancel()
		hc.CloseIdleConnections()
		if err == nil && len(answer.Chain) == 0 {
			err = errors.New("the control node returned no certificate")
		}
		if err == nil {
			return answer.Chain[0], nil
		}
	}
	return nil, err
}

// OutOfDate reports whether a certificate has expired or is not valid yet.
func OutOfDate(err error) bool {
	return errors.Is(err, pki.ErrExpired) || errors.Is(err, pki.ErrNotYetValid)
}

// CheckCertificate adds a status check that reports whether this node's certificate is valid.
func (n *Self) CheckCertificate(add AddCheck) {
	tls := n.certs.Load()
	if tls == nil {
		return
	}
	switch err := tls.Check(); {
	case OutOfDate(err):
		add(cause.CheckCertificate, api.Err, err.Error()+". If this node's clock is right, other nodes reject its certificate",
			"join again with a fresh token: stellar cluster join HOST:PORT --token-file FILE")
	case err != nil:
		add(cause.CheckCertificate, api.Err, err.Error())
	default:
		until, _ := tls.Expires()
		add(cause.CheckCertificate, api.OK, "until "+until.UTC().Format(time.DateTime))
	}
}
