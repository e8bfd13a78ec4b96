package dockerstate

import (
	"os"
	"path/filepath"
	"regexp"
)

// Docker's API does not show whether the user chose an address or Docker assigned it. The functions below read that
// information from Docker's state files.

// FixedMACs returns the MAC addresses that the user has chosen for a container, keyed by network name.
func FixedMACs(dataRoot, id string) (map[string]string, error) {
	var conf struct {
		NetworkSettings struct {
			Networks map[string]struct{ DesiredMacAddress string }
		}
	}
	err := readJSON(filepath.Join(dataRoot, "containers", id, configFile), &conf)
	macs := map[string]string{}
	for name, endpoint := range conf.NetworkSettings.Networks {
		if endpoint.DesiredMacAddress != "" {
			macs[name] = endpoint.DesiredMacAddress
		}
	}
	return macs, err
}

// chosenSubnet matches the JSON record of a Docker network that was created with an explicit IPv4 subnet, and captures
// the network's ID. The pattern relies on the record's keys being sorted.
var chosenSubnet = regexp.MustCompile(`"id":"([0-9a-f]{64})"(?:,"i\w+":(?:\w+|"[^"]*"|\{[^{}]*\}))*,"ipamV4Config":"\[\{\\"PreferredPool\\":\\"\d`)

// ChosenSubnets returns the IDs of the networks that were created with an explicit IPv4 subnet. The result is empty if
// Docker's network database cannot be read.
//
// dockerd holds the database's lock, so ChosenSubnets searches the file's raw bytes instead of querying it. The search
// may also return deleted networks. That is harmless, because Docker never reuses a network ID.
func ChosenSubnets(dataRoot string) map[string]bool {
	data, _ := os.ReadFile(filepath.Join(dataRoot, "network", "files", "local-kv.db"))
	ids := map[string]bool{}
	for _, match := range chosenSubnet.FindAllSubmatch(data, -1) {
		ids[string(match[1])] = true
	}
	return ids
}
