package tunnel

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/wgctrl"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"stellar.io/stellar/internal/nlx"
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

// ensure makes the device what it must be, whoever deleted or changed it. made: it has
// another index than before.
func (d *Device) ensure() (made bool, err error) {
	c, err := nlx.Dial(-1, unix.NETLINK_ROUTE)
	if err != nil {
		return false, err
	}
	defer c.Close()
	l, err := c.LinkByName(d.cfg.Name)
	if errors.Is(err, unix.ENODEV) {
		if err = makeLink(c, d.cfg.Name); err == nil {
			l, err = c.LinkByName(d.cfg.Name)
		}
	}
	if err != nil {
		d.setIndex(0)
		return false, err
	}
	if err := d.setKey(); err != nil {
		return false, err
	}
	if err := d.setLink(c, l); err != nil {
		return false, err
	}
	return d.setIndex(l.Index), nil
}

func makeLink(c *nlx.Conn, name string) error {
	m := nlx.NewMessage(unix.RTM_NEWLINK, unix.NLM_F_CREATE|unix.NLM_F_EXCL).Raw(make([]byte, unix.SizeofIfInfomsg)).
		String(unix.IFLA_IFNAME, name)
	m.Nest(unix.IFLA_LINKINFO, func() { m.String(unix.IFLA_INFO_KIND, "wireguard") })
	r, err := c.Do(m)
	if err != nil {
		return err
	}
	if errors.Is(r[0].Err, unix.EOPNOTSUPP) {
		return ErrUnsupported
	}
	return r[0].Err
}

// setKey gives the device our key and port, if it has others.
func (d *Device) setKey() error {
	dev, err := d.wg.Device(d.cfg.Name)
	if errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("interface %s is no WireGuard device: delete it, or name another one in the configuration", d.cfg.Name)
	}
	if err != nil {
		return err
	}
	key, port := wgtypes.Key(d.cfg.Private), int(d.cfg.Port)
	if dev.PrivateKey == key && dev.ListenPort == port {
		return nil
	}
	err = d.wg.ConfigureDevice(d.cfg.Name, wgtypes.Config{PrivateKey: &key, ListenPort: &port})
	if errors.Is(err, unix.EADDRINUSE) {
		return fmt.Errorf("UDP port %d is %w: end it, or set another tunnel.port", port, ErrPortTaken)
	}
	return err
}

// settings: answers may come back by another interface while a path changes, and the
// tunnel tells nobody of shorter ways.
var settings = []nlx.Setting{
	{Number: nlx.ConfRPFilter, Value: 2}, {Number: nlx.ConfSendRedirects, Value: 0}, {Number: nlx.ConfAcceptRedirects, Value: 0},
}

// setLink gives the interface its MTU, its address and its settings, and puts it up.
func (d *Device) setLink(c *nlx.Conn, l nlx.Link) error {
	var msgs []*nlx.Message
	if l.MTU != d.cfg.mtu() {
		msgs = append(msgs, nlx.SetLink(l.Index).Uint32(unix.IFLA_MTU, uint32(d.cfg.mtu())))
	}
	if !l.IPv4.Has(settings) {
		msgs = append(msgs, nlx.SetLink(l.Index).IPv4Conf(settings))
	}
	if !l.Up {
		msgs = append(msgs, nlx.SetLinkUp(l.Index))
	}
	addrs, err := c.Addrs(l.Index)
	if err != nil {
		return err
	}
	own := netip.PrefixFrom(d.cfg.Address, d.cfg.Address.BitLen())
	there := false
	for _, a := range addrs {
		if there = there || a.Prefix == own; a.Prefix != own && a.Prefix.Addr().Is4() {
			msgs = append(msgs, nlx.DelLinkAddr(l.Index, a.Prefix.Addr()))
		}
	}
	if !there {
		msgs = append(msgs, nlx.NewAddr(l.Index, own))
	}
	if len(msgs) == 0 {
		return nil
	}
	replies, err := c.Do(msgs...)
	if err != nil {
		return err
	}
	for _, r := range replies {
		if r.Err != nil && !errors.Is(r.Err, unix.EEXIST) {
			return fmt.Errorf("set up %s: %w", d.cfg.Name, r.Err)
		}
	}
	return nil
}

func (d *Device) setIndex(index int) (changed bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	changed = d.index != index
	d.index = index
	return changed
}

// Remove deletes the device. One that does not exist is no error, and an interface of
// another kind stays.
func Remove(name string) error {
	c, err := nlx.Dial(-1, unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer c.Close()
	l, err := c.LinkByName(name)
	if errors.Is(err, unix.ENODEV) {
		return nil
	}
	if err != nil {
		return err
	}
	if l.Kind != "wireguard" {
		return nil
	}
	r, err := c.Do(nlx.DelLink(l.Index))
	if err != nil {
		return err
	}
	return r[0].Err
}
