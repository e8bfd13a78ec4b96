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
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"stellar.io/stellar/internal/base/config"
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

// Each of these errors is a reason why a listed machine is of no use. Its text follows the machine's address.
var (
	errSilent       = errors.New("does not answer")
	errUnresolved   = errors.New("is a name that does not resolve")
	errTooMany      = fmt.Errorf("is a name with more than %d addresses", config.MaxListed)
	errWrongSecret  = errors.New("has another secret")
	errNoProof      = errors.New("answers, but not as an agent with cluster.join does")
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

// List returns the list with the given entries, whose requests this client sends.
func (c *Client) List(entries []string) List {
	return List{Entries: entries, Resolve: resolve, Ask: c.Ask}
}

// resolve implements List.Resolve. The name of a single machine stays a name, so that a join remembers it.
func resolve(ctx context.Context, entry string) ([]string, error) {
	found, err := lookup(ctx, entry)
	switch {
	case err != nil:
		return nil, errUnresolved
	case len(found) == 1 || slices.ContainsFunc(found, isLoopback):
		return []string{entry}, nil
	case len(found) > config.MaxListed:
		return nil, errTooMany
	}
	addresses := make([]string, len(found))
	for i, at := range found {
		addresses[i] = at.String()
	}
	return addresses, nil
}

// lookup returns the sorted addresses of an entry. It omits the IPv6 addresses of a name with IPv4 addresses, because they
// belong to the same machines.
func lookup(ctx context.Context, entry string) ([]netip.AddrPort, error) {
	found, err := candidates.ResolveAll(ctx, entry)
	if len(found) > 0 && found[0].Addr().Is4() {
		found = slices.DeleteFunc(found, func(at netip.AddrPort) bool { return at.Addr().Is6() })
	}
	return slices.Compact(found), err
}

func isLoopback(at netip.AddrPort) bool { return at.Addr().IsLoopback() }

// Ask implements the type Ask.
func (c *Client) Ask(ctx context.Context, address string, r Request) Answer {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	answer := Answer{Entry: address, Address: address}
	secret, err := c.secret.read()
	if err != nil {
		answer.Err = errWrongSecret // An applicant has just checked the file, and a member reports no such error.
		return answer
	}
	session, err := c.dial(ctx, address)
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

// Dialable returns the address to dial for a listed machine. It differs for this machine's own name, which Debian's
// /etc/hosts maps to a loopback address at which the agent does not listen.
func (c *Client) Dialable(ctx context.Context, address string) string {
	if !candidates.IsName(address) {
		return address
	}
	if found, _ := lookup(ctx, address); slices.ContainsFunc(found, isLoopback) { // The dial reports a failed lookup.
		return netip.AddrPortFrom(c.ownAddress().Addr(), found[0].Port()).String()
	}
	return address
}

func (c *Client) dial(ctx context.Context, address string) (*peer.Session, error) {
	session, err := peer.DialSession(ctx, c.Dialable(ctx, address), c.Certificate)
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
	case response.StatusCode == http.StatusForbidden:
		return reply, errWrongSecret
	case !verify(response.Header.Get(proofHeader), secret, session.State, serverLabel):
		return reply, errNoProof
	}
	if json.NewDecoder(io.LimitReader(response.Body, maxReply)).Decode(&reply) != nil {
		return Reply{}, errSilent
	}
	return reply, nil
}
