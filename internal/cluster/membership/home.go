package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/cluster/candidates"
	"stellar.io/stellar/internal/linux/hostaddr"
)

// homeFile is the file in the data directory that stores the Home.
const homeFile = "address.json"

// Home is the address with which this node has entered its cluster. The node uses that address whenever the host has it.
// A substitute never becomes the home address, because it may be a floating address or a modem's.
type Home struct {
	Addr netip.Addr `json:"address,omitzero"`
	// Toward is the address of a member; zero stands for Addr. While the host lacks Addr, the node uses the address by
	// which it reaches Toward.
	Toward netip.Addr `json:"toward,omitzero"`
	// Listed is true if the setting cluster.join names Addr.
	Listed bool `json:"listed,omitempty"`
	// KeepsPublic is true if the node also listens at the public address of its default route, and publishes that one.
	KeepsPublic bool `json:"keepsPublic,omitempty"`
}

// home returns the saved Home. A member of an earlier release has none, and its home is the address that it has used last.
func (n *Self) home() (h Home, saved bool) {
	if atomicfile.ReadJSON(n.Path(homeFile), &h) == nil {
		return h, true
	}
	before, isMember := n.Remembered()
	if !isMember {
		return n.listedHome(), false
	}
	confirmed, _ := netip.ParseAddrPort(before.Address)
	probed := n.NATStatus().Own.Addr() // Behind a NAT, the confirmed address is not the host's.
	if hostaddr.Has(confirmed.Addr()) || !probed.IsGlobalUnicast() {
		return Home{Addr: confirmed.Addr()}, false
	}
	return Home{Addr: probed}, false
}

func (n *Self) saveHome(h Home) error {
	if err := atomicfile.WriteJSON(n.Path(homeFile), h); err != nil {
		return fmt.Errorf("save this node's address: %w", err)
	}
	return nil
}

// rememberHome saves the address at which the port has opened, if the node has no home address or a setting overrules it.
// The node then keeps that address when the setting is removed.
func (n *Self) rememberHome(local netip.Addr) {
	c := n.Config()
	h, saved := n.home()
	hasSetting := c.Listen.IsPattern() || c.Advertise != ""
	isOverruled := local == c.Listen.Addr || hasSetting && hostaddr.Has(h.Addr)
	switch {
	case !local.IsValid():
		return
	case h.Addr != local && (isOverruled || !h.Addr.IsValid()):
		h = Home{Addr: local, Toward: h.Toward}
	case saved:
		return
	}
	if err := n.saveHome(h); err != nil {
		n.log.Warn("the next start may choose another address", "err", err)
	}
}

// SettleAddress chooses and saves the home address of a node that is about to enter a cluster: the address at which
// cluster.join lists this machine, or else the one by which it reaches h.Toward, which may be zero. If the node does not
// enter the cluster, call undo.
func (n *Self) SettleAddress(h Home) (undo func(), err error) {
	former, hadHome := n.home()
	listed := n.listedHome()
	h.Addr, h.Listed, h.Toward = listed.Addr, listed.Listed, cmp.Or(h.Toward, listed.Toward)
	h.Addr = n.placeFor(h).own
	return func() {
		var err error
		if hadHome {
			err = n.saveHome(former)
		} else {
			err = os.Remove(n.Path(homeFile))
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			n.log.Warn("cannot restore this node's former address", "err", err)
		}
	}, n.saveHome(h)
}

// PreferListed makes a machine without a cluster listen where the listed control nodes expect it: at its own entry, or else
// at the one address by which it reaches them all. An entry with another port than the default needs the setting listen.
func (n *Self) PreferListed(ctx context.Context, entries []string) {
	var h Home
	sources := map[netip.Addr]bool{}
	for _, entry := range entries {
		found, _ := candidates.ResolveAll(ctx, entry) // The survey reports a name that does not resolve.
		for _, at := range found {
			if !at.Addr().IsGlobalUnicast() { // Debian's /etc/hosts maps a machine's own name to a loopback address.
				continue
			}
			if at.Port() == config.DefaultPort && hostaddr.Has(at.Addr()) {
				n.listed.Store(&Home{Addr: at.Addr(), Listed: true})
				return
			}
			h.Toward, sources[n.chooser().Toward(at.Addr())] = cmp.Or(h.Toward, at.Addr()), true
		}
	}
	if len(sources) > 1 {
		h = Home{}
	}
	n.listed.Store(&h)
}

// listedHome returns the result of PreferListed, or the zero value.
func (n *Self) listedHome() Home { return *cmp.Or(n.listed.Load(), &Home{}) }

// acceptsAnyAddress reports whether this node takes the address at which its first join arrives. It does not if the
// operator has chosen an address.
func (n *Self) acceptsAnyAddress() bool {
	c := n.Config()
	h, _ := n.home()
	isChosen := c.Listen.IsPattern() || c.Listen.Addr.IsValid() && !c.Listen.Addr.IsUnspecified()
	return !isChosen && c.Advertise == "" && !h.Listed
}

// AdoptAddress must be called before a machine with a valid token is admitted. If that machine is the first to join, and has
// dialled another of this host's addresses, the node restarts to use that address. AdoptAddress then returns an error that
// makes the machine repeat its request, so the node moves while no other member depends on its address.
func (n *Member) AdoptAddress(dialled, joiner netip.Addr) error {
	local := n.LocalAddress().Addr()
	if dialled == local || !n.Alone() || !n.acceptsAnyAddress() {
		return nil
	}
	if !slices.ContainsFunc(n.chooser().Reachable(), func(own hostaddr.Own) bool { return own.Addr == dialled }) {
		return nil // Only a wildcard listens there.
	}
	h := Home{Addr: dialled, Toward: joiner, KeepsPublic: candidates.Public(n.OfferedAddress().Addr()) || candidates.Public(local)}
	if err := n.saveHome(h); err != nil {
		return err
	}
	n.log.Info("the first machine joins at another address: listening on that address", "was", local, "is", dialled)
	n.StartAnew()
	return api.Errorf(api.CodeNoLeader, "%s is restarting to listen at %s", n.Identity().Name, dialled).WithHint("try again")
}
