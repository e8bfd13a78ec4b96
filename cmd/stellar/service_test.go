package main

import (
	"encoding/json"
	"os"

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
