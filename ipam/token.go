package ipam

import (
	"cmp"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"fmt"
)

// A token is kept for so long after it has expired, used and revoked ones too,
// so that an operator sees what became of it.
const tokenKept = 24 * 60 * 60 // seconds

// Token is a right to join once, as the state keeps it: its secret is known only
// to those it was given to.
type Token struct {
	ID         string   // 16 lower-case hexadecimal digits
	SecretHash [32]byte // SHA-256 of the secret
	Role       Role     // the most that the joiner may become
	Expires    int64    // seconds since the Unix epoch; the proposer's wall clock judges
	UsedBy     NodeID   // the node that joined with it; empty: none yet
	KeyHash    [32]byte // SHA-256 of the public key that UsedBy joined with
	Revoked    bool
	Created    uint64 // Raft index
	Changed    uint64 // Raft index of the last change
}

// Used reports whether a node has joined with the token.
func (k Token) Used() bool { return k.UsedBy != "" }

// ReplacingTokenID returns the ID of the token that lets its bearer take the place of
// the node, living or not: it follows from the node and the secret, so that the state
// says of a token whom it names without a field for it. IDs of other tokens are random.
func ReplacingTokenID(node NodeID, secretHash [32]byte) string {
	sum := sha256.Sum256(append([]byte("stellar.io/token/replaces\x00"+node+"\x00"), secretHash[:]...))
	return hex.EncodeToString(sum[:8])
}

// Names reports whether the token was made for the place of that very node.
func (k Token) Names(node NodeID) bool {
	return k.ID != "" && k.ID == ReplacingTokenID(node, k.SecretHash)
}

// Has reports, in constant time, whether the token's secret has this hash.
func (k Token) Has(secretHash [32]byte) bool {
	return subtle.ConstantTimeCompare(k.SecretHash[:], secretHash[:]) == 1
}

// admit tells whether the holder of a secret may join at the given time (seconds
// since the Unix epoch) as node with the key. again: it has joined already. A
// wrong secret is refused first, so that a caller without it learns nothing more.
func (t *tx) admit(k Token, secretHash, keyHash [32]byte, node NodeID, now int64) (again bool, err error) {
	switch {
	case !k.Has(secretHash):
		return false, ErrTokenInvalid
	case k.Revoked:
		return false, fmt.Errorf("%w (id %s)", ErrTokenRevoked, k.ID)
	case now >= k.Expires:
		return false, fmt.Errorf("%w (id %s)", ErrTokenExpired, k.ID)
	case !k.Used():
		return false, nil
	case k.UsedBy != node || k.KeyHash != keyHash:
		user, _ := t.nodes.get(k.UsedBy)
		return false, fmt.Errorf("%w by node %s; each token admits one machine", ErrTokenUsed, cmp.Or(user.Name, k.UsedBy.Short()))
	}
	return true, nil
}

// validTokenID reports whether s has the form of a Token's ID.
func validTokenID(s string) bool {
	return len(s) == 16 && NodeID(s+s).Valid()
}
