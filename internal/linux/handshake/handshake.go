// Package handshake finds out from which address a WireGuard peer calls this host, even if the host's firewall drops
// the peer's packets.
//
// A peer behind a NAT has no address that the cluster knows, but it repeats its handshake initiation every few seconds.
// A packet socket receives the initiation before netfilter does. Only an initiation that authenticates as the peer's
// counts, so a port scan or a removed node is never taken for a member.
package handshake

import (
	"crypto/ecdh"
	"crypto/hkdf"
	"errors"
	"hash"
	"slices"

	"golang.org/x/crypto/blake2s"
	"golang.org/x/crypto/chacha20poly1305"
)

// Key is a WireGuard key, private or public.
type Key = [32]byte

// These constants are from the WireGuard protocol, in which the initiation is the first message of the handshake.
const (
	construction = "Noise_IKpsk2_25519_ChaChaPoly_BLAKE2s"
	identifier   = "WireGuard v1 zx2c4 Jason@zx2c4.com"

	initiationType = 1
	initiationSize = 148
	// These are the offsets of the initiation's fields.
	ephemeralAt, staticAt, timestampAt, macsAt = 8, 40, 88, 116
)

var errNoInitiation = errors.New("not a handshake initiation")

// initiator returns the public key of the peer that made an initiation for the owner of the private key. It fails for
// every other message. It does not detect a replay.
func initiator(private *ecdh.PrivateKey, message []byte) (Key, error) {
	if len(message) != initiationSize || message[0] != initiationType {
		return Key{}, errNoInitiation
	}
	ephemeral := message[ephemeralAt:staticAt]
	s := symmetricState{chainKey: digest([]byte(construction))}
	s.hash = digest(s.chainKey, []byte(identifier))
	s.hash = digest(s.hash, private.PublicKey().Bytes())
	s.hash = digest(s.hash, ephemeral)
	if _, err := s.mixKey(ephemeral); err != nil {
		return Key{}, err
	}
	static, err := s.decrypt(private, ephemeral, message[staticAt:timestampAt])
	if err != nil {
		return Key{}, err
	}
	// Anyone can claim a public key. Only its owner can encrypt the timestamp.
	if _, err := s.decrypt(private, static, message[timestampAt:macsAt]); err != nil {
		return Key{}, err
	}
	return Key(static), nil
}

// symmetricState is the SymmetricState of the Noise protocol.
type symmetricState struct{ chainKey, hash []byte }

// mixKey advances the chaining key, and returns the key for the next field.
func (s *symmetricState) mixKey(input []byte) ([]byte, error) {
	keys, err := hkdf.Key(newHash, input, s.chainKey, "", 2*blake2s.Size)
	if err != nil {
		return nil, err
	}
	s.chainKey = keys[:blake2s.Size]
	return keys[blake2s.Size:], nil
}

// decrypt decrypts a field with the secret that the two keys share, and adds the field to the hash.
func (s *symmetricState) decrypt(private *ecdh.PrivateKey, public, field []byte) ([]byte, error) {
	remote, err := ecdh.X25519().NewPublicKey(public)
	if err != nil {
		return nil, err
	}
	secret, err := private.ECDH(remote)
	if err != nil {
		return nil, err
	}
	key, err := s.mixKey(secret)
	if err != nil {
		return nil, err
	}
	aead, err := chacha20poly1305.New(key)
	if err != nil {
		return nil, err
	}
	plain, err := aead.Open(nil, make([]byte, aead.NonceSize()), field, s.hash)
	s.hash = digest(s.hash, field)
	return plain, err
}

func digest(parts ...[]byte) []byte {
	sum := blake2s.Sum256(slices.Concat(parts...))
	return sum[:]
}

func newHash() hash.Hash {
	h, _ := blake2s.New256(nil) // Only a key that is too long causes an error.
	return h
}
