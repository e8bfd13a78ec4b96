package agent

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/ipam"
)

const (
	// historyFile is stored in Config.Dir. Its name must not end in requestSuffix, which marks attach requests.
	historyFile = "addresses"
	// historySaveDelay postpones writing the file, so that the write does not slow down an attach.
	historySaveDelay = time.Second
	// maxHistory is the maximum number of entries. The entries of the oldest containers are dropped first.
	maxHistory = 8192
)

// identity is a key for one interface of a container. The key stays the same when the container is recreated; see
// labels.Identity.
type identity struct {
	Namespace string `json:"namespace"`
	Network   string `json:"network"`
	Name      string `json:"name"`
}

// lastAddress is an entry of the addressHistory.
type lastAddress struct {
	identity
	Addr  netip.Addr `json:"address"`
	Owner ipam.Owner `json:"owner"`
	// Finished is a saved copy of recordShared.finished, the time at which the container finished. The copy survives a
	// restart of the agent.
	Finished time.Time `json:"finished,omitzero"`
}

// addressHistory remembers the last address of each identity, so that a recreated container can get the same address.
// This matters because proxies such as nginx resolve a name only once. The history reserves no addresses, so losing its
// file is harmless. It is safe for concurrent use.
type addressHistory struct {
	path    string        // empty if the history is not saved
	changed chan struct{} // signals an unsaved change

	mu         sync.Mutex // guards the maps, which are each other's inverse
	byIdentity map[identity]lastAddress
	byAddr     map[netip.Addr]identity
}

func newAddressHistory(dir string) *addressHistory {
	h := &addressHistory{changed: make(chan struct{}, 1), byIdentity: map[identity]lastAddress{}, byAddr: map[netip.Addr]identity{}}
	if dir != "" {
		h.path = filepath.Join(dir, historyFile)
	}
	return h
}

// last returns the identity's most recent address, or the zero value if it had none.
func (h *addressHistory) last(id identity) lastAddress {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.byIdentity[id]
}

func (h *addressHistory) record(e lastAddress) {
	h.mu.Lock()
	defer h.mu.Unlock()
	old := h.byIdentity[e.identity]
	if old == e {
		return
	}
	delete(h.byAddr, old.Addr)
	delete(h.byIdentity, h.byAddr[e.Addr])
	h.byIdentity[e.identity], h.byAddr[e.Addr] = e, e.identity
	chans.Notify(h.changed)
}

func (h *addressHistory) load() error {
	var list []lastAddress
	if h.path == "" {
		return nil
	}
	if err := atomicfile.ReadJSON(h.path, &list); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, e := range list {
		h.record(e)
	}
	h.takeChange()
	return nil
}

func (h *addressHistory) takeChange() bool {
	select {
	case <-h.changed:
		return true
	default:
		return false
	}
}

// keepSaved writes the history to disk after each change. When ctx ends, it saves any pending change and returns.
func (h *addressHistory) keepSaved(ctx context.Context, log *slog.Logger) {
	for h.path != "" && (chans.Wait(ctx, h.changed) || h.takeChange()) {
		chans.Sleep(ctx, historySaveDelay)
		h.takeChange()
		if err := atomicfile.WriteJSON(h.path, h.prune()); err != nil {
			log.Warn("cannot save the containers' last addresses", "err", err)
		}
	}
}

// prune drops the oldest entries beyond maxHistory, and returns the remaining entries, oldest first.
func (h *addressHistory) prune() []lastAddress {
	h.mu.Lock()
	defer h.mu.Unlock()
	list := slices.SortedFunc(maps.Values(h.byIdentity), func(a, b lastAddress) int { return cmp.Compare(a.Owner.Created, b.Owner.Created) })
	for ; len(list) > maxHistory; list = list[1:] {
		delete(h.byIdentity, list[0].identity)
		delete(h.byAddr, list[0].Addr)
	}
	return list
}
