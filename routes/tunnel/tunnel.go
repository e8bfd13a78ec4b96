// Package tunnel keeps this node's WireGuard device and its peers: the way to nodes that
// are not on a link of this one. The kernel does the work; what is set up here goes on
// when the process ends.
//
// Real problems that shape it:
//   - The kernel repeats a handshake only after five seconds, and none can be requested. So a
//     peer that does not answer is removed and added again, at its next endpoint (dial.go).
//   - Keepalives get no answer, so the kernel does not notice a peer that has rebooted. The
//     caller probes, and calls Device.Rehandshake.
//   - A peer behind a NAT moves. The kernel follows its packets; an endpoint is set again only
//     for a peer that does not answer.
//   - A router that forwards before its NAT rule is loaded keeps that flow untranslated for as
//     long as packets come. So some dials leave from a new port (sourceport_linux.go).
//   - The kernel reports handshakes in wall time, and the clock may step (observe.go). It also
//     rejects handshakes from a peer whose clock has stepped back, until the peer is added again.
//   - Replacing all peers at once ends what runs. So only what differs is changed.
package tunnel

import (
	"crypto/ecdh"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/netip"
	"os"
	"strings"
	"time"

	"stellar.io/stellar/internal/base/atomicfile"
)

const (
	// Overhead is what WireGuard adds to a packet: outer IPv4 and UDP headers, its own
	// and the authentication.
	Overhead = 60
	// minMTU is the least that every IPv6 path has, and by custom every other one.
	minMTU = 1280
)

// ErrUnsupported is returned when the kernel has no WireGuard.
var ErrUnsupported = errors.New("the kernel has no WireGuard (Linux 5.6 and newer have it; the module is called wireguard)")

// ErrPortTaken is returned when another program has the tunnel's port.
var ErrPortTaken = errors.New("in use by another program")

// Key is a WireGuard key, private or public.
type Key [32]byte

func (k Key) String() string { return base64.StdEncoding.EncodeToString(k[:]) }

// IsZero reports whether there is no key.
func (k Key) IsZero() bool { return k == Key{} }

// Public returns the public key of a private one.
func (k Key) Public() (Key, error) {
	p, err := ecdh.X25519().NewPrivateKey(k[:])
	if err != nil {
		return Key{}, err
	}
	return Key(p.PublicKey().Bytes()), nil
}

// NewKey makes a private key.
func NewKey() (Key, error) {
	p, err := ecdh.X25519().GenerateKey(rand.Reader)
	if err != nil {
		return Key{}, err
	}
	return clamped(p.Bytes()), nil
}

// LoadKey reads the private key in path, and makes one where there is none.
func LoadKey(path string) (k Key, err error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		if k, err = NewKey(); err != nil {
			return k, err
		}
		return k, atomicfile.Write(path, []byte(k.String()+"\n"), 0o600)
	}
	if err != nil {
		return k, err
	}
	b, err := base64.StdEncoding.DecodeString(strings.Trim(string(text), "\ufeff \r\n"))
	if err != nil || len(b) != len(k) {
		return k, fmt.Errorf("%s is not a WireGuard key: delete the file to generate a new key", path)
	}
	return clamped(b), nil
}

// clamped is a private key as WireGuard stores it. Given in another form it is taken for a new one
// each time, and all connections begin anew.
func clamped(b []byte) Key {
	k := Key(b)
	k[0] &= 248
	k[31] = k[31]&127 | 64
	return k
}

// Config is what a Device is made of. It is not changed after Open.
type Config struct {
	Name    string // of the interface
	Port    uint16 // UDP
	Private Key
	Address netip.Addr // of this node's subnet; the source of what the host itself sends
	Uplink  int        // MTU of the interface that leads to the others; 0: 1500
	Logger  *slog.Logger
}

func (c Config) mtu() int {
	if c.Uplink == 0 {
		return 1500 - Overhead
	}
	return max(c.Uplink-Overhead, minMTU)
}

// Peer is another node, as this one is to reach it.
type Peer struct {
	Node string // its name
	Key  Key
	// At is where it may be called, the likeliest first. None: it calls.
	At []netip.AddrPort
	// Subnets is what is reached through it, and whose packets it may send.
	Subnets []netip.Prefix
	// Outside are further sources that it may send from: those of clients outside the cluster. The first must
	// begin at 0.0.0.0. Unlike Subnets, they are added also while the list of peers is incomplete.
	Outside []netip.Prefix
	// Behind: this node is behind a NAT, and the peer finds it by what it has sent last.
	Behind bool
	// Used: packets go to it by the tunnel, so that the connection is kept up.
	Used bool
	// Redials: the peer is behind a NAT, and starts a new handshake when its probes go
	// unanswered. Its session can be dropped once its keepalives have stopped.
	Redials bool
}

// Contact is how the connection to a peer stands.
type Contact struct {
	Node     string
	Endpoint netip.AddrPort // zero: never heard and nowhere to call
	// Handshake is the time of the last one; zero: none yet. It has a monotonic reading, so a
	// step of the clock does not change its age.
	Handshake time.Time
	// Heard is when the device was first seen with the present Received; zero: not since Open.
	Heard    time.Time
	Received int64
	Sent     int64
	Tries    int // how often it was called since it answered last
}

// fresh is how old a handshake may be while a connection is in use: the kernel makes a new
// one after two minutes, and gives up the old one after three.
const fresh = 3 * time.Minute

// Alive reports whether packets pass.
func (c Contact) Alive(now time.Time) bool {
	return !c.Handshake.IsZero() && now.Sub(c.Handshake) < fresh
}
