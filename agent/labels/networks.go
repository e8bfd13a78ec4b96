package labels

import (
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/internal/base/labelspec"
	"stellar.io/stellar/ipam"
)

// MaxNetworks is the most networks that one container can be in.
const MaxNetworks = 16

// maxNetworkList bounds the value of stellar.io/network, in bytes.
const maxNetworkList = 1024

// NetworkOptions holds a container's settings for one network. They come from the labels stellar.io/ip.NETWORK,
// stellar.io/mac.NETWORK and stellar.io/aliases.NETWORK.
type NetworkOptions struct {
	IP      netip.Addr
	MAC     net.HardwareAddr
	Aliases []string
}

// Networks returns the networks that the container asks for, in the order of its label.
func (w *Wish) Networks() []string { return append([]string{w.Network}, w.MoreNetworks...) }

// In returns the configuration of the container's interface in one network. The network does not have to be among
// w.Networks. MoreNetworks and Options are nil in the result.
func (w *Wish) In(network string) *Wish {
	one := *w
	one.Network, one.MoreNetworks, one.Options = network, nil, nil
	if network != w.Network {
		one.IP, one.MAC, one.Ifname = netip.Addr{}, nil, ""
	}
	options := w.Options[network]
	if options.IP.IsValid() {
		one.IP = options.IP
	}
	if options.MAC != nil {
		one.MAC = options.MAC
	}
	for _, name := range options.Aliases {
		if !slices.Contains(one.Aliases, name) {
			one.Aliases = append(slices.Clip(one.Aliases), name)
		}
	}
	return &one
}

// splitNetworks parses the value of stellar.io/network. It trims spaces around each name and drops duplicates.
func splitNetworks(value string) ([]string, *RejectError) {
	if len(value) > maxNetworkList {
		return nil, Reject("label", "%s is longer than %d bytes", Network, maxNetworkList)
	}
	var list []string
	for name := range strings.SplitSeq(value, ",") {
		name = strings.TrimSpace(name)
		switch {
		case name == "true":
			name = ipam.DefaultNetwork
		case !networkName.MatchString(name) && !strings.Contains(value, ","):
			return nil, Reject("label", "%s=%q is not true, false, none or a network name", Network, Printable(value))
		case !networkName.MatchString(name) || labelspec.AlwaysDeclines(name):
			return nil, Reject("label", "%s=%q: %q is not a valid network name", Network, Printable(value), Printable(name))
		}
		if !slices.Contains(list, name) {
			list = append(list, name)
		}
	}
	if len(list) > MaxNetworks {
		return nil, Reject("label", "%s: too many networks: %d (maximum %d)", Network, len(list), MaxNetworks)
	}
	return list, nil
}

// cutNetwork splits a key such as stellar.io/ip.NETWORK. ok is false for any other key.
func cutNetwork(key string) (plain, network string, ok bool) {
	for _, plain := range []string{IP, MAC, Aliases} {
		if network, ok := strings.CutPrefix(key, plain+"."); ok && networkName.MatchString(network) {
			return plain, network, true
		}
	}
	return "", "", false
}

// setOption parses a per-network label such as stellar.io/ip.NETWORK. plain is the label's key without the network suffix.
func (w *Wish) setOption(plain, network, value string) *RejectError {
	options := w.Options[network]
	one := Wish{IP: options.IP, MAC: options.MAC, Aliases: options.Aliases}
	if refused := one.setAs(plain, plain+"."+network, value); refused != nil {
		return refused
	}
	if w.Options == nil {
		w.Options = map[string]NetworkOptions{}
	}
	w.Options[network] = NetworkOptions{IP: one.IP, MAC: one.MAC, Aliases: one.Aliases}
	return nil
}

// checkOptions validates per-network labels such as stellar.io/ip.NETWORK. It rejects a label if the network is
// unknown, or if the value contradicts the plain label, such as stellar.io/ip.
//
// A label may refer to an existing network that the container has not requested, because an attach request may add that
// network later.
func (w *Wish) checkOptions(existing []string) *RejectError {
	for _, network := range slices.Sorted(maps.Keys(w.Options)) {
		if !slices.Contains(w.Networks(), network) && !slices.Contains(existing, network) {
			return Reject("label", "label suffix .%s is not one of the networks in %s=%s", network, Network, strings.Join(w.Networks(), ","))
		}
		if len(strings.Join(w.In(network).Aliases, ",")) > ipam.MaxNameList {
			return Reject("label", "%s and %[1]s.%s are longer than %d bytes together", Aliases, network, ipam.MaxNameList)
		}
	}
	switch first := w.In(w.Network); {
	case w.IP.IsValid() && w.IP != first.IP:
		return Reject("label", "%s=%s contradicts %[1]s.%[3]s=%[4]s", IP, w.IP, w.Network, first.IP)
	case w.MAC != nil && !slices.Equal(w.MAC, first.MAC):
		return Reject("label", "%s=%s contradicts %[1]s.%[3]s=%[4]s", MAC, w.MAC, w.Network, first.MAC)
	}
	return nil
}
