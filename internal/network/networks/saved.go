package networks

import (
	"errors"
	"io/fs"
	"reflect"

	"stellar.io/stellar/internal/base/atomicfile"
)

// saved is the file in which a node keeps its networks. Without a leader nothing else says, at a start,
// which subnets it has: the replica may be older.
type saved struct {
	Plan    Plan      `json:"plan"`
	Leaving []Network `json:"leaving,omitempty"` // in which it has had subnets, and containers have addresses
}

// load reads the file. If it is damaged, the replicated state alone counts.
func (m *Manager) load() {
	var kept saved
	err := atomicfile.ReadJSON(m.cfg.File, &kept)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		m.cfg.Logger.Warn("the remembered networks cannot be read", "file", m.cfg.File, "err", err)
		kept = saved{}
	}
	m.plan.Store(&kept.Plan)
	m.saved = kept
}

// save stores the plan that is about to be in force. A node that has only ever had the
// default network, open to any source, keeps no file.
func (m *Manager) save(p Plan) error {
	now := saved{Plan: p}
	for _, a := range m.retired() {
		now.Leaving = append(now.Leaving, a.network)
	}
	if len(p.named())+len(now.Leaving)+len(m.saved.Plan.named())+len(m.saved.Leaving) == 0 && !p.limited() && !m.saved.Plan.limited() {
		return nil
	}
	if now.Plan.same(m.saved.Plan) && reflect.DeepEqual(now.Leaving, m.saved.Leaving) {
		return nil
	}
	if err := atomicfile.WriteJSON(m.cfg.File, now); err != nil {
		return err
	}
	m.saved = now
	return nil
}
