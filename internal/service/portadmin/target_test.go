package portadmin

import (
	"errors"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
)

// TestTargetOutsideTheNetworks checks that a port cannot be forwarded to a host or a LAN device, no matter how the user
// specifies that target. The error must suggest an external service.
func TestTargetOutsideTheNetworks(t *testing.T) {
	t.Parallel()
	c := testCluster(t, nil, ipam.Set{Key: ipam.SettingName + "printer", Value: "192.168.1.7"})
	for target, want := range map[string]string{
		"192.168.1.50:80":      "is an address",
		"home:8123":            "is a node",
		"printer:631":          "is a record",
		"host.docker.internal": "no running container",
	} {
		f, err := parseForward("home", "8123", target)
		if err == nil {
			_, err = c.accept(f, api.PortForwardSpec{})
		}
		if refusal, ok := errors.AsType[*api.Error](err); !ok || !strings.Contains(err.Error(), want) || refusal.Hint != hintExternal {
			t.Errorf("%s: got %#v, want %q and the hint of an external service", target, err, want)
		}
	}
}

func TestUnknownTargetGetsOneHint(t *testing.T) {
	t.Parallel()
	hosts := []zone.Host{{Name: "media-photos-1", Network: "proxy", Services: []string{"photos"}}}
	for typed, want := range map[string]string{
		"photo":        "did you mean photos?",
		"photos.porxy": "did you mean photos.proxy?",
		"wiki":         hintConnect,
		"printer.lan":  hintExternal,
	} {
		_, _, err := findNetwork(ipam.New(), hosts, typed, "")
		if refusal, ok := errors.AsType[*api.Error](err); !ok || refusal.Hint != want {
			t.Errorf("%s: got %#v, want the hint %q", typed, err, want)
		}
	}
}

// TestAddressInTheCluster checks that an address which `stellar service add` refuses does not get the hint of that command.
func TestAddressInTheCluster(t *testing.T) {
	t.Parallel()
	state := testCluster(t, nil).state
	for target, isRefused := range map[string]bool{"10.1.0.2": true, "192.168.1.50": false, "photos": false} {
		refusal, ok := errors.AsType[*api.Error](refuseClusterAddress(state, target))
		if ok != isRefused || ok && strings.Contains(refusal.Hint, "service add") {
			t.Errorf("%s: got %#v", target, refusal)
		}
	}
}
