package dockerstate

import "path/filepath"

// FixedMACs returns the MAC addresses that the user has chosen for a container, keyed by network name. It reads Docker's
// state file, because the API does not show whether the user chose an address or Docker assigned it.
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
