package external

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/linux/natns"
)

// File is the name of the record in the data directory.
const File = "external-services.json"

// Mounts returns the directory in which the services' namespaces are mounted.
func Mounts(runDir string) natns.Dir { return natns.NewDir(runDir, "external") }

// Record is the content of File.
type Record struct {
	Services []Service `json:"services"` // sorted by name
	Removed  removals  `json:"removed,omitempty"`
}

// LoadRecord reads a record. A missing file is empty. Each service must pass Parse, because its name becomes a path
// and its ports become rules.
func LoadRecord(path string) (Record, error) {
	var r Record
	err := atomicfile.ReadJSON(path, &r)
	if errors.Is(err, fs.ErrNotExist) {
		return Record{}, nil
	}
	if err != nil {
		return Record{}, damagedRecord(path, err)
	}
	var services []Service
	for _, stored := range r.Services {
		s, err := Parse(api.ExternalServiceSpec{Name: stored.Name, Target: stored.Target(), Network: stored.Network, Ports: stored.Ports.Strings()})
		if err != nil {
			return Record{}, damagedRecord(path, err)
		}
		services = with(services, s)
	}
	return Record{Services: services, Removed: r.Removed}, nil
}

func damagedRecord(path string, cause error) error {
	return api.Errorf(api.CodeConflict, "cannot read the external services: %s", cause.Error()).
		WithHint("correct " + path + ", or delete it and add the services again")
}

func saveRecord(path string, r Record) error {
	if err := atomicfile.WriteJSON(path, r); err != nil {
		return fmt.Errorf("save the external services: %w", err)
	}
	return nil
}

// with returns a sorted copy of the list in which s replaces the service of its name.
func with(list []Service, s Service) []Service {
	list = append(without(list, s.Name), s)
	slices.SortFunc(list, func(a, b Service) int { return strings.Compare(a.Name, b.Name) })
	return list
}

// without returns a copy of the list that lacks the named service.
func without(list []Service, name string) []Service {
	return slices.DeleteFunc(slices.Clone(list), func(s Service) bool { return s.Name == name })
}
