package zone

import (
	"errors"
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
	// The live index may have more services than the rebuilt index, because a project remembers its former services.
	covers := func(got, want *composeProject) bool {
		maps.Copy(want.services, got.services)
		return got.hosts == want.hosts && maps.Equal(got.services, want.services)
	}
	if !maps.EqualFunc(z.projects, rebuilt.projects, covers) {
		return errors.New("the project index does not match the hosts")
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
