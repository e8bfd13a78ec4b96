package ipam

import "fmt"

// CreateToken stores a join token, good for one node until Expires. Tokens that
// expired more than a day before Now are dropped. The same token again changes
// nothing, also when it was used or revoked meanwhile; it is refused with
// ErrTokenExists when another one has the ID, with ErrInvalid when it has expired
// already. Times are seconds since the Unix epoch, Now is the proposer's clock.
type CreateToken struct {
	ID         string   // 16 lower-case hexadecimal digits
	SecretHash [32]byte // SHA-256 of the secret
	Role       Role     // the most that the joiner may become
	Expires    int64
	Now        int64
}

func (c CreateToken) apply(t *tx) Result {
	if t.cluster.ID == "" {
		return Result{Err: ErrNotInitialized}
	}
	token := Token{ID: c.ID, SecretHash: c.SecretHash, Role: c.Role, Expires: c.Expires}
	if err := token.validate(); err != nil {
		return Result{Err: err}
	}
	if old, ok := t.tokens.get(c.ID); ok {
		if old.SecretHash != c.SecretHash || old.Role != c.Role || old.Expires != c.Expires {
			return Result{Err: fmt.Errorf("%s: %w", c.ID, ErrTokenExists)}
		}
		return Result{}
	}
	if c.Now <= 0 || c.Expires <= c.Now {
		return Result{Err: fmt.Errorf("%w: token expires at %d, but the time is %d", ErrInvalid, c.Expires, c.Now)}
	}
	t.pruneTokens(c.Now)
	token.Created = t.index
	t.putToken(token)
	return Result{}
}

// expiredTokens returns the tokens that expired more than tokenKept ago.
func (t *tables) expiredTokens(now int64) (old []Token) {
	for _, k := range t.tokens.all() {
		if k.Expires <= now-tokenKept {
			old = append(old, k)
		}
	}
	return old
}

func (t *tx) pruneTokens(now int64) {
	for _, k := range t.expiredTokens(now) {
		t.tokens.delete(k.ID)
		t.emit(TokenRemoved{k})
	}
}

// validate tells whether k may be stored.
func (k Token) validate() error {
	switch {
	case !validTokenID(k.ID):
		return fmt.Errorf("%w: token id %q", ErrInvalid, k.ID)
	case k.SecretHash == [32]byte{}:
		return fmt.Errorf("%w: token without a secret", ErrInvalid)
	case !k.Role.known():
		return fmt.Errorf("%w: token without a role", ErrInvalid)
	case k.Expires <= 0:
		return fmt.Errorf("%w: token expires at %d", ErrInvalid, k.Expires)
	}
	return nil
}
