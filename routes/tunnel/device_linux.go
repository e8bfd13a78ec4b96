package tunnel

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"
)

const (
	// steadyPause is between two looks when all answer, busyPause while one does not.
	steadyPause = 10 * time.Second
	busyPause   = 250 * time.Millisecond
)

// Device is this node's end of all tunnels. Make it with Open, run it with Run.
type Device struct {
	cfg   Config
	log   *slog.Logger
	wg    *wgctrl.Client
	wants func() (peers []Peer, complete bool)
	kick  chan struct{} // capacity 1
	// idleInterval is steadyPause, except in tests.
	idleInterval time.Duration

	mu    sync.Mutex // guards what follows
	index int
	seen  []Contact // at the last look
	err   error     // of the last look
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
	d := &Device{cfg: cfg, log: cfg.Logger, wg: wg, wants: wants, kick: make(chan struct{}, 1), idleInterval: steadyPause}
	if _, err := d.ensure(); err != nil {
		return nil, errors.Join(err, wg.Close())
	}
	return d, nil
}

// Close gives up the way to the device; the device stays.
func (d *Device) Close() error { return d.wg.Close() }

// Public returns the key by which others know this node.
func (d *Device) Public() Key {
	k, _ := d.cfg.Private.Public() // Open has checked it
	return k
}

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

// Err says why the device is not as it should be; nil: it is.
func (d *Device) Err() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.err
}

// Look returns how the peers stand now.
func (d *Device) Look() ([]Contact, error) {
	want, _ := d.wants()
	_, contacts, err := d.peers(want, nil)
	return contacts, err
}

// peers returns what the device has, and of that the peers that are wanted.
func (d *Device) peers(want []Peer, attempts map[Key]attempt) (have map[Key]has, contacts []Contact, err error) {
	dev, err := d.wg.Device(d.cfg.Name)
	if err != nil {
		return nil, nil, fmt.Errorf("read device %s: %w", d.cfg.Name, err)
	}
	names := make(map[Key]string, len(want))
	for _, p := range want {
		names[p.Key] = p.Node
	}
	have = make(map[Key]has, len(dev.Peers))
	contacts = make([]Contact, 0, len(dev.Peers))
	for i := range dev.Peers {
		h := hasOf(&dev.Peers[i], names)
		k := Key(dev.Peers[i].PublicKey)
		h.Tries = attempts[k].tries
		have[k] = h
		if h.Node != "" {
			contacts = append(contacts, h.Contact)
		}
	}
	return have, contacts, nil
}

// Changed has the peers compared at once: what is wanted may have changed.
func (d *Device) Changed() {
	select {
	case d.kick <- struct{}{}:
	default:
	}
}

// Run keeps the device and its peers as they are wanted until ctx ends. moved is called
// when the device has another index, and when a peer begins or ceases to answer.
func (d *Device) Run(ctx context.Context, moved func()) error {
	attempts := map[Key]attempt{}
	was := map[Key]bool{}
	for {
		made, err := d.ensure()
		alive, busy := was, true
		if err == nil {
			alive, busy, err = d.round(attempts)
		}
		d.mu.Lock()
		d.err = err
		d.mu.Unlock()
		if err != nil {
			d.log.Warn("the tunnel will be tried again", "device", d.cfg.Name, "err", err)
		}
		if made || !sameKeys(was, alive) {
			moved()
		}
		was = alive
		pause := d.idleInterval
		if busy && err == nil {
			pause = busyPause
		}
		select {
		case <-ctx.Done():
			return nil
		case <-d.kick:
		case <-time.After(pause):
		}
	}
}

func sameKeys(a, b map[Key]bool) bool {
	for k := range a {
		if !b[k] {
			return false
		}
	}
	return len(a) == len(b)
}

// round compares once. alive are the peers that answer; busy: it is worth another look
// soon, for something was changed, or a peer that is needed and can be called is silent.
func (d *Device) round(attempts map[Key]attempt) (alive map[Key]bool, busy bool, err error) {
	want, complete := d.wants()
	have, contacts, err := d.peers(want, attempts)
	if err != nil {
		return nil, false, err
	}
	now := time.Now()
	alive = map[Key]bool{}
	for k, h := range have {
		if h.Alive(now) {
			alive[k] = true
		}
	}
	for _, p := range want {
		busy = busy || p.Used && len(p.At) > 0 && !alive[p.Key]
	}
	d.mu.Lock()
	d.seen = contacts
	d.mu.Unlock()
	changes := plan(want, have, attempts, now, complete)
	busy = busy || len(changes) > 0
	return alive, busy, d.apply(changes)
}

// apply changes all peers in one operation, for a thousand of them take their time one by one.
// Only if that fails is each tried alone, so that one that cannot be set keeps no other back.
func (d *Device) apply(changes []change) error {
	var all []wgtypes.PeerConfig
	for _, c := range changes {
		all = append(all, c.config()...)
	}
	if len(all) == 0 || d.configure(all) == nil {
		return nil
	}
	var errs []error
	for _, c := range changes {
		if err := d.configure(c.config()); err != nil {
			errs = append(errs, fmt.Errorf("set peer %s: %w", c.node, err))
		}
	}
	return errors.Join(errs...)
}

func (d *Device) configure(peers []wgtypes.PeerConfig) error {
	return d.wg.ConfigureDevice(d.cfg.Name, wgtypes.Config{Peers: peers})
}
