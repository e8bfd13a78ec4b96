package joining

import (
	"context"

	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/ipam"
)

// proofFor returns the proof that goes with a join request. A node with a certificate proves that it has the key. A node
// that was reset has no certificate, and presents the statement of membership.SaveVacated instead.
func (j *Joiner) proofFor(tls *pki.Store, csr []byte) (pki.Proof, error) {
	proof, err := tls.Prove(csr)
	if err != nil || len(proof.Signature) > 0 {
		return proof, err
	}
	vacated, err := membership.ReadVacated(j.self.Config().DataDir)
	if err != nil {
		j.log.Warn("cannot prove that this machine no longer uses its former subnets", "err", err)
		return pki.Proof{}, nil
	}
	return vacated, nil
}

// endQuarantine frees the subnets of a removed node, if the joining machine proves that it was that node and has been reset.
func (a *Admitter) endQuarantine(ctx context.Context, r peerapi.JoinRequest) error {
	former := a.member.VacatedBy(pki.Proof{Certificate: r.Certificate, Signature: r.Proof})
	if !a.member.Node(former).Removed {
		return nil
	}
	if _, err := a.member.ProposeOnce(ctx, ipam.RemoveNode{Node: former, Force: true, Dead: true}); err != nil {
		return err
	}
	a.log.Info("a removed node's machine has joined again; its former subnets are free", "node", r.Name, "former", former.Short())
	return nil
}
