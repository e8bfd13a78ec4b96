package networks

import (
	"errors"
	"io/fs"
	"reflect"

	"stellar.io/stellar/internal/base/atomicfile"
)

// memory is what a node keeps of its networks. Without a leader nothing else says, at a start,
// which subnets it has: the replica may be older.
type memory struct {
	Plan    Plan      `json:"plan"`
	Leaving []Network `json:"leaving,omitempty"` // in which it has had subnets, and containers have addresses
}

// recall reads the memory. One that cannot be read says nothing: the cluster is heard.
func (m *Manager) recall() {
	var kept memory
	err := atomicfile.ReadJSON(m.cfg.File, &kept)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		m.cfg.Logger.Warn("the remembered networks cannot be read", "file", m.cfg.File, "err", err)
		kept = memory{}
	}
	m.plan.Store(&kept.Plan)
	m.leaving = kept.Leaving
	m.kept = kept
}

// remember stores the plan that is about to be in force. A node that has only ever had the
// default network, open to any source, keeps no file.
func (m *Manager) remember(p Plan) error {
	now := memory{Plan: p}
	for _, o := range m.all() {
		if o.retired {
			now.Leaving = append(now.Leaving, o.network)
		}
	}
	if len(p.others())+len(now.Leaving)+len(m.kept.Plan.others())+len(m.kept.Leaving) == 0 && !p.limited() && !m.kept.Plan.limited() {
		return nil
	}
	if now.Plan.same(m.kept.Plan) && reflect.DeepEqual(now.Leaving, m.kept.Leaving) {
		return nil
	}
	if err := atomicfile.WriteJSON(m.cfg.File, now); err != nil {
		return err
	}
	m.kept = now
	return nil
}
