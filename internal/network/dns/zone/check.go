package zone

import (
	"errors"
	"fmt"
	"maps"
)

// Check returns an error if the indexes that Apply maintains differ from those of a zone that is
// built anew from the same content. Tests call it after random changes, while the zone is at rest.
func (z *Zone) Check() error {
	rebuilt := NewZone()
	rebuilt.Apply(z.All())
	z.mu.RLock()
	defer z.mu.RUnlock()
	if got, want := indexOf(z), indexOf(rebuilt); !maps.Equal(got, want) {
		return fmt.Errorf("the name index is %v, want %v", got, want)
	}
	// A project also remembers the services that it has had.
	covers := func(got, want *project) bool {
		maps.Copy(want.services, got.services)
		return got.hosts == want.hosts && maps.Equal(got.services, want.services)
	}
	if !maps.EqualFunc(z.projects, rebuilt.projects, covers) {
		return errors.New("the project index does not match the hosts")
	}
	return nil
}

// indexOf describes what each name of a zone stands for.
func indexOf(z *Zone) map[string]string {
	index := map[string]string{}
	for _, full := range z.names.sorted() {
		index[full] = fmt.Sprint(z.names.get(full))
	}
	return index
}
