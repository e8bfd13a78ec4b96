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
	historyFile = "addresses" // in Config.Dir, without requestSuffix
	// historySaveDelay keeps the file off the path of an attach.
	historySaveDelay = time.Second
	// maxHistory bounds the entries. Beyond it, the oldest containers' are dropped.
	maxHistory = 8192
)

// identity is what a container's interface has in common with its predecessor's; see labels.Identity.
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
	// Finished is recordShared.finished, for the next agent.
	Finished time.Time `json:"finished,omitzero"`
}

// addressHistory remembers which identity had each address last, so that a recreated container can get
// its address again: proxies such as nginx resolve a name only once. It reserves nothing, and a lost
// file costs only that preference. It is safe for concurrent use.
type addressHistory struct {
	path    string        // "": in memory only
	changed chan struct{} // holds at most one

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

// last returns the zero value for an identity without an address.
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

// keepSaved saves each change, the last one after ctx has ended.
func (h *addressHistory) keepSaved(ctx context.Context, log *slog.Logger) {
	for h.path != "" && (chans.Wait(ctx, h.changed) || h.takeChange()) {
		chans.Sleep(ctx, historySaveDelay)
		h.takeChange()
		if err := atomicfile.WriteJSON(h.path, h.prune()); err != nil {
			log.Warn("cannot save the containers' last addresses", "err", err)
		}
	}
}

// prune returns the entries that stay, oldest first.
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
