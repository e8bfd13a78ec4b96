package dockerstate

import (
	"strings"
	"testing"
)

// TestBridgeOptions has harmless and restricting values for each option of Docker's bridge driver.
func TestBridgeOptions(t *testing.T) {
	t.Parallel()
	yes, no := []string{"1", "t", "T", "true", "True", "TRUE"}, []string{"0", "f", "F", "false", "False", "FALSE"}
	values := map[string]struct{ harmless, restricting []string }{
		"advertise_addr_ms":              {harmless: []string{"500"}},
		"advertise_addr_nmsgs":           {harmless: []string{"0"}},
		"bridge.default_bridge":          {harmless: []string{"true", "false"}},
		"bridge.enable_icc":              {yes, append(no, "off")},
		"bridge.enable_ip_masquerade":    {yes, no},
		"bridge.gateway_mode_ipv4":       {[]string{"nat", "nat-unprotected"}, []string{"routed", "isolated"}},
		"bridge.gateway_mode_ipv6":       {[]string{"nat", "nat-unprotected", "routed"}, []string{"isolated"}},
		"bridge.host_binding_ipv4":       {harmless: []string{"127.0.0.1"}},
		"bridge.inhibit_ipv4":            {no, yes},
		"bridge.name":                    {harmless: []string{"lab0"}},
		"bridge.trusted_host_interfaces": {harmless: []string{"eth0:eth1"}},
		"container_iface_prefix":         {harmless: []string{"net"}},
		"driver.mtu":                     {harmless: []string{"1400"}},
		"enable_ipv4":                    {harmless: []string{"true", "false"}},
		"enable_ipv6":                    {harmless: []string{"true", "false"}},
		"host_ipv4":                      {harmless: []string{"192.0.2.1"}},
		"host_ipv6":                      {harmless: []string{"2001:db8::1"}},
	}
	for name := range bridgeOptions {
		if len(values[name].harmless) == 0 {
			t.Errorf("the test has no values for %s", name)
		}
	}
	for name, tt := range values {
		with := func(value string) NetworkSettings {
			return NetworkSettings{Driver: "bridge", Options: map[string]string{"com.docker.network." + name: value}}
		}
		for _, value := range tt.harmless {
			if cause := with(value).Restriction() + with(value).UnknownOption(); cause != "" {
				t.Errorf("%s=%s is refused, because %s", name, value, cause)
			}
		}
		for _, value := range tt.restricting {
			if cause := with(value).Restriction(); !strings.Contains(cause, strings.TrimPrefix(name, "bridge.")+"=") {
				t.Errorf("%s=%s: the restriction is %q", name, value, cause)
			}
		}
	}
}

func TestNetworkSettings(t *testing.T) {
	t.Parallel()
	option := func(name, value string) map[string]string { return map[string]string{optionPrefix + name: value} }
	for name, tt := range map[string]struct {
		settings            NetworkSettings
		restricted, unknown bool
	}{
		"internal, no masquerading": {settings: NetworkSettings{Internal: true, Options: option("bridge.enable_ip_masquerade", "false")}},
		"internal and isolated":     {settings: NetworkSettings{Internal: true, Options: option("bridge.gateway_mode_ipv4", "isolated")}, restricted: true},
		"later option":              {settings: NetworkSettings{Options: option("bridge.sealed", "true")}, unknown: true},
		"later gateway mode":        {settings: NetworkSettings{Options: option("bridge.gateway_mode_ipv6", "sealed")}, unknown: true},
		"other keys":                {settings: NetworkSettings{Options: map[string]string{"enable_ipv4": "false", "com.example.sealed": "true"}}},
		"other driver":              {settings: NetworkSettings{Driver: "overlay", Options: option("driver.overlay.vxlanid_list", "4097")}},
		"other driver, inhibited":   {settings: NetworkSettings{Driver: "macvlan", Options: option("bridge.inhibit_ipv4", "true")}},
		"other driver, no ICC":      {settings: NetworkSettings{Driver: "plugin", Options: option("bridge.enable_icc", "false")}, restricted: true},
	} {
		restriction, unknown := tt.settings.Restriction(), tt.settings.UnknownOption()
		if (restriction != "") != tt.restricted || (unknown != "") != tt.unknown {
			t.Errorf("%s: got the restriction %q and the unknown option %q", name, restriction, unknown)
		}
	}
}
