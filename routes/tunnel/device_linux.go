package tunnel

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"stellar.io/stellar/internal/base/loop"
)

// idleInterval is between two looks at the device when all peers answer.
const idleInterval = 10 * time.Second

// Device is this node's end of all tunnels. Make it with Open, run it with Run.
type Device struct {
	cfg    Config
	public Key
	log    *slog.Logger
	wg     *wgctrl.Client
	wants  func() (peers []Peer, complete bool)
	loop   *loop.Loop
	// idleInterval is the constant, except in tests.
	idleInterval time.Duration

	mu    sync.Mutex // guards what follows
	index int
	seen  []Contact // at the last look
	last  reading   // of the last look, or of Open; replaced, never changed
	err   error     // of the last look
	// suspects are the peers, by name, for which Rehandshake was called since the last look.
	suspects map[string]bool
}

// Open makes the device, or takes the one over that an earlier process has made, and
// returns it without having changed its peers. ErrUnsupported: the kernel has none. wants
// says which peers it is to have, and whether that is all; it must not block.
func Open(cfg Config, wants func() (peers []Peer, complete bool)) (*Device, error) {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	wg, err := wgctrl.New()
	if err != nil {
		return nil, fmt.Errorf("wireguard: %w", err)
	}
	public, err := cfg.Private.Public()
	if err != nil {
		return nil, errors.Join(err, wg.Close())
	}
	d := &Device{public: public, cfg: cfg, log: cfg.Logger, wg: wg, wants: wants, loop: loop.New(loop.Config{}), idleInterval: idleInterval}
	if _, err = d.ensure(); err == nil {
		d.last, _, err = d.read(nil, nil)
	}
	if err != nil {
		return nil, errors.Join(err, wg.Close())
	}
	return d, nil
}

// Close gives up the way to the device; the device stays.
func (d *Device) Close() error { return d.wg.Close() }

// Public returns the key by which others know this node.
func (d *Device) Public() Key { return d.public }

// Index is the device's, which changes when somebody deletes it; 0: it is gone.
func (d *Device) Index() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.index
}

// MTU is that of the device.
func (d *Device) MTU() int { return d.cfg.mtu() }

// Contacts returns how the peers stood at the last look.
func (d *Device) Contacts() []Contact {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.seen
}

// Alive reports whether the peer with that key had a session at the last look, or at Open. Unlike
// Contacts, it also knows the peers that an earlier process has added and that are not wanted yet.
func (d *Device) Alive(k Key, now time.Time) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.last.peers[k].Alive(now)
}

// AdmitsOutside reports whether some peer had Peer.Outside at the last look, or at Open.
func (d *Device) AdmitsOutside() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, h := range d.last.peers {
		if slices.ContainsFunc(h.subnets, func(s netip.Prefix) bool { return s.Addr() == netip.IPv4Unspecified() }) {
			return true
		}
	}
	return false
}

// Err says why the device is not as it should be; nil: it is.
func (d *Device) Err() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.err
}

// Look returns how the peers stand now.
func (d *Device) Look() ([]Contact, error) {
	want, _ := d.wants()
	_, contacts, err := d.read(want, nil)
	return contacts, err
}

// read returns what the device has, and of that the peers that are wanted.
func (d *Device) read(want []Peer, attempts map[Key]attempt) (r reading, contacts []Contact, err error) {
	d.mu.Lock()
	last := d.last
	d.mu.Unlock()
	dev, err := d.wg.Device(d.cfg.Name)
	if err != nil {
		return r, nil, fmt.Errorf("read device %s: %w", d.cfg.Name, err)
	}
	names, dialable := make(map[Key]string, len(want)), make(map[Key]bool, len(want))
	for _, p := range want {
		names[p.Key], dialable[p.Key] = p.Node, len(p.At) > 0
	}
	r = reading{at: time.Now(), peers: make(map[Key]has, len(dev.Peers))}
	contacts = make([]Contact, 0, len(dev.Peers))
	for i := range dev.Peers {
		k := Key(dev.Peers[i].PublicKey)
		h := last.observe(k, hasOf(&dev.Peers[i], names), r.at)
		if dialable[k] {
			h.Tries = attempts[k].tries
		}
		r.peers[k] = h
		if h.Node != "" {
			contacts = append(contacts, h.Contact)
		}
	}
	return r, contacts, nil
}

// Rehandshake reports that a probe of the named peer went unanswered. Unless a packet arrives
// from the peer within half a second, the device drops the session and dials until the peer
// answers. Calls are rate-limited, and ignored for a peer that is not used or cannot be dialled.
// It does not block.
func (d *Device) Rehandshake(node string) {
	d.mu.Lock()
	if d.suspects == nil {
		d.suspects = map[string]bool{}
	}
	d.suspects[node] = true
	d.mu.Unlock()
	d.Changed()
}

// Changed has the peers compared at once: what is wanted may have changed.
func (d *Device) Changed() {
	d.loop.Wake()
}

// Run keeps the device and its peers as they are wanted until ctx ends. moved is called
// when the device has another index, and when a peer begins or ceases to answer.
func (d *Device) Run(ctx context.Context, moved func()) error {
	attempts := map[Key]attempt{}
	var was map[Key]bool // nil before the first look
	d.loop.Run(ctx, func(context.Context) (time.Duration, error) {
		made, err := d.ensure()
		alive, interval := was, d.idleInterval
		if err == nil {
			alive, interval, err = d.round(attempts)
		}
		d.mu.Lock()
		d.err = err
		d.mu.Unlock()
		if err != nil {
			d.log.Warn("tunnel setup failed, will retry", "device", d.cfg.Name, "err", err)
		}
		if made || was == nil && alive != nil || !maps.Equal(was, alive) {
			moved()
		}
		was = alive
		if err != nil {
			interval = d.idleInterval
		}
		return loop.TickWithin(interval), nil
	})
	return nil
}

// round compares once. It returns the peers that answer, and the time until the next round.
func (d *Device) round(attempts map[Key]attempt) (alive map[Key]bool, interval time.Duration, err error) {
	want, complete := d.wants()
	r, contacts, err := d.read(want, attempts)
	if err != nil {
		return nil, 0, err
	}
	alive = map[Key]bool{}
	for k, h := range r.peers {
		if h.Alive(r.at) {
			alive[k] = true
		}
	}
	d.mu.Lock()
	suspects := d.suspects
	d.seen, d.last, d.suspects = contacts, r, nil
	d.mu.Unlock()
	for _, p := range want {
		if suspects[p.Node] {
			attempts[p.Key] = attempts[p.Key].suspected(r.at)
		}
	}
	changes := plan(d.public, want, r.peers, attempts, r.at, complete)
	interval = fastInterval
	if len(changes) == 0 {
		interval = nextRound(want, r.peers, attempts, r.at, d.idleInterval)
	}
	for _, c := range changes {
		if err := d.setSourcePort(c); err != nil {
			d.log.Debug("cannot change the source port of a dial", "node", c.node, "err", err)
		}
	}
	return alive, interval, apply(changes, d.configure)
}

func (d *Device) configure(peers ...wgtypes.PeerConfig) error {
	return d.wg.ConfigureDevice(d.cfg.Name, wgtypes.Config{Peers: peers})
}
