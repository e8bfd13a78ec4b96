package workload

import "testing"

func TestNetworkMode(t *testing.T) {
	t.Parallel()
	type meaning struct {
		builtIn, defaultBridge, joinsVPN bool
		container, service               string
	}
	for mode, want := range map[NetworkMode]meaning{
		"host":          {builtIn: true},
		"none":          {builtIn: true},
		"bridge":        {builtIn: true, defaultBridge: true},
		"default":       {builtIn: true, defaultBridge: true},
		"container:vpn": {container: "vpn", joinsVPN: true},
		"container:0a1": {container: "0a1", joinsVPN: true},
		"container:db":  {container: "db"},
		"service:vpn":   {service: "vpn"},
		"vpn":           {},
		"":              {},
	} {
		got := meaning{mode.IsBuiltIn(), mode.IsDefaultBridge(), mode.Joins("0a1", "vpn"), mode.Container(), mode.Service()}
		if got != want {
			t.Errorf("%q: got %+v, want %+v", mode, got, want)
		}
	}
}
