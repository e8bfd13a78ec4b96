package main

import (
	"encoding/json"
	"os"
	"strings"
	"testing"

	"stellar.io/stellar/api"
)

// loadServices reads an api.ServiceList from a JSON file, and makes the fake agent report that list.
func (f *fakeAgent) loadServices(path string) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var list api.ServiceList
	if err := json.Unmarshal(data, &list); err != nil {
		return err
	}
	f.SetServices(list)
	return nil
}

func TestRepeatedFixIsPrintedOnce(t *testing.T) {
	t.Parallel()
	var list api.ServiceList
	for _, p := range []api.CheckFinding{{Message: "a", Mend: "up"}, {Message: "b", Mend: "down"}, {Message: "c", Mend: "up"}, {Message: "c", Mend: "up"}} {
		list.Items = append(list.Items, api.ServiceInstance{Problem: &p})
	}
	var out strings.Builder
	(&app{}).warnOfServices(&out, list)
	if want := "warning: a\nwarning: c\n  fix: up\nwarning: b\n  fix: down\n"; out.String() != want {
		t.Errorf("got:\n%swant:\n%s", &out, want)
	}
}
