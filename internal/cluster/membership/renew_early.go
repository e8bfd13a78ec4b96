package membership

import (
	"context"
	"crypto/x509"
	"errors"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/ipam"
)

// A certificate that was signed while the clock was ahead opens no connection until its time
// comes. Its owner asks for a new one as a joiner does, with a proof of the key instead of a
// token. That grants nothing which the certificate would not grant later.

// renewByProof asks the servers, one after the other, to replace a certificate that is not valid
// yet.
func renewByProof(ctx context.Context, tls *pki.Store, servers []string, csr []byte) ([]byte, error) {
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
	err = errors.New("no server is known")
	for _, address := range servers {
		hc := peer.JoinClient(pki.Token{Cluster: id.Cluster, CAHash: hash}, address)
		asking, cancel := context.WithTimeout(ctx, joinPatience)
		var answer peerapi.JoinAnswer
		answer, err = peerapi.NewClient(hc, "https://"+address, address).Join(asking, request)
		cancel()
		hc.CloseIdleConnections()
		if err == nil && len(answer.Chain) == 0 {
			err = errors.New("the answer has no certificate")
		}
		if err == nil {
			return answer.Chain[0], nil
		}
	}
	return nil, err
}

// serverAddresses returns the addresses of the other servers.
func (n *Member) serverAddresses() (out []string) {
	n.Store.View(func(s *ipam.State) {
		for m := range s.Nodes() {
			if !m.Removed && m.Role == ipam.RoleServer && m.ID != n.id.ID {
				out = append(out, m.Address)
			}
		}
	})
	return out
}

// signByProof answers renewByProof. An expired certificate still needs a token.
func (n *Member) signByProof(ctx context.Context, r peerapi.JoinRequest) (peerapi.JoinAnswer, error) {
	id, err := n.tls.VerifyProof(pki.Proof{Certificate: r.Certificate, Signature: r.Proof}, r.CSR)
	if err != nil {
		return peerapi.JoinAnswer{}, ipam.ErrTokenInvalid
	}
	if leaf, err := x509.ParseCertificate(r.Certificate); err != nil || !time.Now().Before(leaf.NotBefore) {
		return peerapi.JoinAnswer{}, api.Errorf(api.CodeDenied, "the certificate of %s has begun by this server's clock", id.Name).WithHint("check both clocks")
	}
	chain, err := n.RenewCertificate(ctx, peerapi.Caller{Node: id.Node, Name: id.Name, Raft: id.Raft}, r.CSR)
	answer := peerapi.JoinAnswer{Cluster: id.Cluster, Chain: chain, CA: n.tls.Roots()[0].Raw, Role: id.Role.String()}
	n.Store.View(func(s *ipam.State) { // the caller refuses an answer without them
		network, _ := s.Network(ipam.DefaultNetwork)
		subnet, _ := s.SubnetIn(ipam.DefaultNetwork, id.Node)
		answer.NetworkPrefix, answer.Subnet = network.Prefix, subnet.Prefix
	})
	return answer, err
}
