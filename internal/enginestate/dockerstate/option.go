package dockerstate

import (
	"maps"
	"slices"
	"strconv"
	"strings"
)

// A container in a connected network has a second interface, to which the options of Docker's bridge driver do not
// apply. This file decides which options therefore rule out a connection.

const (
	optionPrefix = "com.docker.network."
	iccOption    = optionPrefix + "bridge.enable_icc"
)

// These texts say what Stellar's interface would allow although Docker's network prevents it.
const (
	opensNeighbours = "let its containers reach each other"
	opensHost       = "let its containers reach their host"
	opensOutside    = "let its containers reach the outside with their host's address"
)

// bridgeOption describes an option of the bridge driver. The zero value stands for an option that a connection does not weaken.
type bridgeOption struct {
	// opens returns what Stellar's interface would allow although this value of the option prevents it, or "".
	opens func(value string) string
}

// bridgeOptions lists every option that Docker 26 to 29 read for a bridge network, without optionPrefix. Its sources are
// fromLabels in libnetwork/drivers/bridge/bridge_linux.go, and libnetwork/network_unix.go.
var bridgeOptions = map[string]bridgeOption{
	"bridge.enable_icc":           {unless(true, opensNeighbours)},
	"bridge.enable_ip_masquerade": {unless(true, opensOutside)},
	"bridge.inhibit_ipv4":         {unless(false, opensHost)},
	"bridge.gateway_mode_ipv4":    {gatewayMode(opensOutside)},

	// The cluster's own setting decides whether Stellar's interface has IPv6 and masquerades it, even in a Docker network without IPv6.
	"bridge.gateway_mode_ipv6": {gatewayMode("")},
	"enable_ipv6":              {},

	// A network with only IPv6 reaches its host and the outside too. Stellar's interface adds IPv4, but no default route.
	"enable_ipv4": {},

	// These options apply to published ports and to the default route, which stay on Docker's interface.
	"bridge.host_binding_ipv4":       {},
	"bridge.trusted_host_interfaces": {},
	"host_ipv4":                      {},
	"host_ipv6":                      {},

	// These options restrict no traffic.
	"advertise_addr_ms":      {},
	"advertise_addr_nmsgs":   {},
	"bridge.default_bridge":  {},
	"bridge.name":            {},
	"container_iface_prefix": {},
	"driver.mtu":             {},
}

// unless describes a Boolean option that restricts traffic unless it has the value unrestricted. Docker parses such an
// option with strconv.ParseBool, and so accepts spellings such as "0" and "F". A malformed value counts as a restriction.
func unless(unrestricted bool, opens string) func(string) string {
	return func(value string) string {
		if parsed, err := strconv.ParseBool(value); err == nil && parsed == unrestricted {
			return ""
		}
		return opens
	}
}

// gatewayMode describes a gateway mode. ifRouted is the result for the mode "routed", which turns masquerading off.
func gatewayMode(ifRouted string) func(string) string {
	return func(mode string) string {
		switch mode {
		case "routed":
			return ifRouted
		case "isolated":
			return opensHost
		}
		return ""
	}
}

// NetworkSettings holds the settings of a Docker network that decide whether it can be connected. The fields are named
// as in Docker's API.
type NetworkSettings struct {
	Driver   string // An empty name means the bridge driver.
	Internal bool
	Options  map[string]string
}

func (s NetworkSettings) isBridge() bool { return s.Driver == "" || s.Driver == "bridge" }

// Restriction names a restriction of the network that Stellar's interface would bypass. The text is worded to follow
// "because". It is empty if the network has no such restriction.
func (s NetworkSettings) Restriction() string {
	for _, key := range slices.Sorted(maps.Keys(s.Options)) {
		name, isDockers := strings.CutPrefix(key, optionPrefix)
		option := bridgeOptions[name]
		applies := s.isBridge() || key == iccOption // Plugins may implement enable_icc too.
		if !isDockers || !applies || option.opens == nil {
			continue
		}
		opens := option.opens(s.Options[key])
		staysClosed := opens == opensOutside && s.Internal // The Stellar network is internal too.
		if opens != "" && !staysClosed {
			return "it has " + strings.TrimPrefix(name, "bridge.") + "=" + usualSpelling(s.Options[key]) + ", and Stellar would " + opens
		}
	}
	return ""
}

// usualSpelling returns a Boolean value as "true" or "false", and any other value unchanged.
func usualSpelling(value string) string {
	if parsed, err := strconv.ParseBool(value); err == nil {
		return strconv.FormatBool(parsed)
	}
	return value
}

// UnknownOption names an option of a bridge network that may be a restriction, because it comes from a later version of
// Docker. The text is worded to follow "because". It is empty if the network has no such option.
func (s NetworkSettings) UnknownOption() string {
	if !s.isBridge() {
		return ""
	}
	for _, key := range slices.Sorted(maps.Keys(s.Options)) {
		name, isDockers := strings.CutPrefix(key, optionPrefix)
		_, isKnownKey := bridgeOptions[name]
		isGatewayMode := strings.HasPrefix(name, "bridge.gateway_mode_")
		isUnknownMode := isGatewayMode && !slices.Contains([]string{"nat", "nat-unprotected", "routed", "isolated"}, s.Options[key])
		if isDockers && (!isKnownKey || isUnknownMode) {
			return "it has the unknown option " + key + "=" + s.Options[key] + ", which Stellar's interface might bypass"
		}
	}
	return ""
}
