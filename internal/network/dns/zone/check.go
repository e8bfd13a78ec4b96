package zone

import (
	"fmt"
	"maps"
)

// Check verifies the indexes that Apply maintains, by comparing them with the indexes of a new zone with the same
// content. Tests call it after random changes. The zone must not change during the call.
func (z *Zone) Check() error {
	rebuilt := NewZone()
	rebuilt.Apply(z.All())
	z.mu.RLock()
	defer z.mu.RUnlock()
	if got, want := indexOf(z), indexOf(rebuilt); !maps.Equal(got, want) {
		return fmt.Errorf("the name index is %v, want %v", got, want)
	}
	return nil
}

// indexOf returns the zone's name index with each entry formatted as text, for comparison.
func indexOf(z *Zone) map[string]string {
	index := map[string]string{}
	for _, full := range z.names.sorted() {
		index[full] = fmt.Sprint(z.names.get(full))
	}
	return index
}

// InheritDeparted gives z the removed containers that another zone remembers, so that a test can compare the answers of
// both. No other goroutine may use z yet.
func (z *Zone) InheritDeparted(other *Zone) {
	other.mu.RLock()
	defer other.mu.RUnlock()
	z.departed = maps.Clone(other.departed)
}
