package peer

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
)

// Two copies at one IP address cannot reach each other, and only workers see both copies of a cluster's only control
// node. A worker's word must not stop a node, so the worker carries a proof from the older copy to the later one.
//
// The proof is a MAC of the later copy's random start value. It shows that another start of the node has run after that
// value was chosen, which no restart can cause. The key is the CA's, which only control nodes have; the node's own key
// would differ between the copies after a certificate renewal.

// proofSize is the length of a proof in bytes, before it is encoded.
const proofSize = 16

// proveCopy returns the proof that this agent runs beside a later start of the same node. It returns "" unless this is a
// control node whose start is the earlier one by the two agents' clocks. Those clocks are part of the proof, so a worker
// cannot obtain proofs against both copies, or against a start from the agent that succeeded it.
func (p *Port) proveCopy(later Start) string {
	if later.Value.IsZero() || !p.cfg.Start.beforeByClock(later) {
		return ""
	}
	return p.proofFor(later)
}

// verifyCopy reports whether an older copy of this node has issued the proof against this start.
func (p *Port) verifyCopy(proof string) bool {
	return proof != "" && hmac.Equal([]byte(proof), []byte(p.proofFor(p.cfg.Start)))
}

// proofFor returns the proof against a start of this node in its present generation, or "" without the CA's key.
func (p *Port) proofFor(s Start) string {
	ca, err := p.cfg.TLS.CA()
	if err != nil {
		return ""
	}
	key, err := ca.KeyPEM()
	if err != nil {
		return ""
	}
	id, _ := p.cfg.TLS.Identity()
	mac := hmac.New(sha256.New, key)
	_, _ = fmt.Fprintf(mac, "older copy of %s %d %s %d", id.Node, p.cfg.Generation(), s.Value, s.clock) // never fails
	return hex.EncodeToString(mac.Sum(nil)[:proofSize])
}
