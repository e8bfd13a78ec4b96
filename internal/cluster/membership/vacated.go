package membership

import (
	"errors"
	"io/fs"
	"path/filepath"

	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/ipam"
)

// The subnets of a node that was removed by force stay in quarantine, with their leases, because its containers may
// still use the addresses. Those leases also keep the same containers from getting addresses when the machine joins again.
//
// So a reset, which takes the addresses from the containers, signs a statement with the key that it is about to delete.
// The machine presents the statement when it joins, and the leader ends the quarantine. A node's ID would not do,
// because IDs are public.

// VacatedFile holds the signed statement, inside the data directory. A reset keeps the file. It holds no secret.
const VacatedFile = "vacated.json"

// vacatedStatement is the signed text. It is no certificate request, so the signature cannot renew a certificate.
const vacatedStatement = "this node's containers have no addresses any more"

// SaveVacated writes VacatedFile. Call it only after the containers have lost Stellar's interfaces.
//
// It changes nothing if the directory has no certificate. It fails for a directory that was copied from another machine,
// because the original machine may still use the addresses.
func SaveVacated(dataDir string) error {
	if _, known, err := readIdentity(dataDir); err != nil || !known {
		return err
	}
	tls, err := pki.Open(filepath.Join(dataDir, TLSDir), pki.Options{})
	if err != nil {
		return err
	}
	proof, err := tls.Prove([]byte(vacatedStatement))
	if err != nil || len(proof.Signature) == 0 {
		return err
	}
	return atomicfile.WriteJSON(filepath.Join(dataDir, VacatedFile), proof)
}

// ReadVacated returns the statement that SaveVacated has written, or the zero Proof if there is none.
func ReadVacated(dataDir string) (proof pki.Proof, err error) {
	err = atomicfile.ReadJSON(filepath.Join(dataDir, VacatedFile), &proof)
	if errors.Is(err, fs.ErrNotExist) {
		return pki.Proof{}, nil
	}
	return proof, err
}

// VacatedBy returns the node of this cluster that has signed the statement. It returns "" for any other proof.
func (m *Member) VacatedBy(proof pki.Proof) ipam.NodeID {
	id, err := m.TLS.VerifyProof(proof, []byte(vacatedStatement))
	if err != nil {
		return ""
	}
	return id.Node
}
