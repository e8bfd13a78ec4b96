package fastpath

import (
	"errors"
	"fmt"

	"github.com/cilium/ebpf"
)

// mirror is a BPF map with an in-memory copy, which avoids system calls for unchanged entries.
type mirror[K, V comparable] struct {
	kernel  *ebpf.Map
	entries map[K]V
}

// read reloads the in-memory copy from the kernel.
func (m *mirror[K, V]) read() error {
	entries := map[K]V{}
	var key K
	var value V
	all := m.kernel.Iterate()
	for all.Next(&key, &value) {
		entries[key] = value
	}
	if err := all.Err(); err != nil {
		return fmt.Errorf("read %s: %w", m.kernel, err)
	}
	m.entries = entries
	return nil
}

// put sets an entry. If that fails, it deletes the key, so that no stale value remains.
func (m *mirror[K, V]) put(key K, value V) error {
	if old, ok := m.entries[key]; ok && old == value {
		return nil
	}
	if err := m.kernel.Put(&key, &value); err != nil {
		return errors.Join(fmt.Errorf("update %s: %w", m.kernel, err), m.delete(key))
	}
	m.entries[key] = value
	return nil
}

func (m *mirror[K, V]) delete(key K) error {
	if _, ok := m.entries[key]; !ok {
		return nil
	}
	if err := m.kernel.Delete(&key); err != nil && !errors.Is(err, ebpf.ErrKeyNotExist) {
		return fmt.Errorf("delete from %s: %w", m.kernel, err)
	}
	delete(m.entries, key)
	return nil
}

// replace sets the map's contents to want, and reports whether it deleted any entries. It deletes before it adds.
func (m *mirror[K, V]) replace(want map[K]V) (deleted bool, err error) {
	for key := range m.entries {
		if _, ok := want[key]; !ok {
			deleted, err = true, errors.Join(err, m.delete(key))
		}
	}
	var refused error // Keep only the last error, because a full map can cause thousands.
	for key, value := range want {
		if err := m.put(key, value); err != nil {
			refused = err
		}
	}
	return deleted, errors.Join(err, refused)
}
