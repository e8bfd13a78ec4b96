package bootstrap

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"stellar.io/stellar/internal/cluster/candidates"
	"stellar.io/stellar/internal/cluster/peer"
)

const (
	// Path is the URL path of all requests.
	Path = "/bootstrap/v1"
	// proofHeader carries the proof of the secret, in both directions.
	proofHeader = "Stellar-Proof"
	maxReply    = 16 << 10
	// askTimeout leaves a control node the time to ask the listed machines before it replies.
	askTimeout = 20 * time.Second
)

// Each of these errors is a reason why an entry of the list is of no use. Its text follows the entry.
var (
	errSilent       = errors.New("does not answer")
	errUnresolved   = errors.New("is a name that does not resolve")
	errWrongSecret  = errors.New("has another secret")
	errNoSecret     = errors.New("is in a cluster, and admits no machine by a secret")
	errOtherFounder = errors.New("has not found this machine at the founder's address")
	errLimited      = errors.New("refuses this machine's address after too many wrong secrets or tokens")
)

// Client sends requests with a key that lasts as long as the Client.
type Client struct {
	Certificate tls.Certificate // self-signed
	secret      SecretFile
	ownAddress  func() netip.AddrPort
}

// NewClient returns a client with a new key. ownAddress returns the address at which this machine listens.
func NewClient(secret SecretFile, ownAddress func() netip.AddrPort) (*Client, error) {
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		return nil, err
	}
	// Only the key matters. The dates keep a member that dials this machine from reporting an expired certificate.
	template := &x509.Certificate{NotBefore: time.Unix(0, 0), NotAfter: time.Now().AddDate(100, 0, 0)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		return nil, err
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, err
	}
	certificate := tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private, Leaf: leaf}
	return &Client{Certificate: certificate, secret: secret, ownAddress: ownAddress}, nil
}

// Key returns the client's own key.
func (c *Client) Key() Key { return keyOf(c.Certificate.Leaf) }

func keyOf(certificate *x509.Certificate) Key {
	return sha256.Sum256(certificate.RawSubjectPublicKeyInfo)
}

// Ask implements the type Ask.
func (c *Client) Ask(ctx context.Context, entry string, r Request) Answer {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	answer := Answer{Entry: entry}
	secret, err := c.secret.read()
	if err != nil {
		answer.Err = errWrongSecret // The caller has just checked the file.
		return answer
	}
	session, err := c.dial(ctx, entry)
	if err != nil {
		answer.Err = err
		return answer
	}
	defer session.Close()
	if answer.Reply, answer.Err = exchange(ctx, session, secret, r); answer.Err == nil {
		answer.Key, answer.At = keyOf(session.State.PeerCertificates[0]), session.Remote
	}
	return answer
}

func (c *Client) dial(ctx context.Context, entry string) (*peer.Session, error) {
	address := entry
	if candidates.IsName(entry) {
		found, err := candidates.Resolve(ctx, entry)
		if err != nil {
			return nil, errUnresolved
		}
		// Debian's /etc/hosts maps a machine's own name to a loopback address, at which the agent does not listen.
		if slices.ContainsFunc(found, func(at netip.AddrPort) bool { return at.Addr().IsLoopback() }) {
			address = netip.AddrPortFrom(c.ownAddress().Addr(), found[0].Port()).String()
		}
	}
	session, err := peer.DialSession(ctx, address, c.Certificate)
	switch {
	case errors.Is(err, peer.ErrTooMany):
		return nil, errLimited
	case err != nil:
		return nil, errSilent
	}
	return session, nil
}

// exchange sends the request, and returns the reply only if the other side has proven that it knows the secret.
func exchange(ctx context.Context, session *peer.Session, secret []byte, r Request) (reply Reply, err error) {
	proof, proofErr := prove(secret, session.State, clientLabel)
	body, bodyErr := json.Marshal(r)
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://stellar"+Path, bytes.NewReader(body))
	if err := errors.Join(proofErr, bodyErr, err); err != nil {
		return reply, err
	}
	request.Header.Set(proofHeader, proof)
	response, err := session.Client.Do(request)
	if err != nil {
		return reply, errSilent
	}
	defer func() { _ = response.Body.Close() }() // The body was only read.
	switch {
	case response.StatusCode == http.StatusNotFound:
		return reply, errNoSecret
	case response.StatusCode == http.StatusTooManyRequests:
		return reply, errLimited
	case !verify(response.Header.Get(proofHeader), secret, session.State, serverLabel):
		return reply, errWrongSecret
	}
	if json.NewDecoder(io.LimitReader(response.Body, maxReply)).Decode(&reply) != nil {
		return Reply{}, errSilent
	}
	return reply, nil
}
