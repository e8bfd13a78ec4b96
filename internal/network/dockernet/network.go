package dockernet

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/enginestate/dockerstate"
)

const (
	// managedLabel marks a Docker network that the agent created for a Stellar network. The label's value is the name
	// of the Stellar network.
	managedLabel = "stellar.io/network"
	// placeholderLabel marks a dummy network that keeps the ID of a replaced network usable; see placeholderFor. The
	// label's value is the name of the replaced network.
	placeholderLabel = "stellar.io/placeholder-for"

	composeProjectLabel = "com.docker.compose.project"
	composeNetworkLabel = "com.docker.compose.network"
	composeHashLabel    = "com.docker.compose.config-hash"

	bridgeNameOption = "com.docker.network.bridge.name"
	ipv4Option       = "com.docker.network.enable_ipv4"
	ipv6Option       = "com.docker.network.enable_ipv6"
)

// network is a network in the format of Docker's API.
type network struct {
	networkFields
	// all holds every JSON field that Docker sent, so that fields added by newer Docker versions survive a conversion.
	all map[string]json.RawMessage
}

// networkFields are the fields of a network that this package reads or changes.
type networkFields struct {
	ID         string `json:"Id"`
	Name       string
	Driver     string
	Internal   bool
	ConfigOnly bool
	// EnableIPv4 and EnableIPv6 are optional. A nil value selects dockerd's default.
	EnableIPv4, EnableIPv6 *bool
	IPAM                   struct {
		Driver  string
		Options map[string]string
		Config  []pool
	}
	Options, Labels map[string]string
}

type pool struct {
	Subnet, IPRange, Gateway string            `json:",omitempty"`
	AuxiliaryAddresses       map[string]string `json:",omitempty"`
}

func (n *network) UnmarshalJSON(data []byte) error {
	return errors.Join(json.Unmarshal(data, &n.networkFields), json.Unmarshal(data, &n.all))
}

func (n network) MarshalJSON() ([]byte, error) {
	known, err := json.Marshal(n.networkFields)
	if err != nil {
		return nil, err
	}
	all := maps.Clone(n.all)
	if err := json.Unmarshal(known, &all); err != nil {
		return nil, err
	}
	return json.Marshal(all)
}

func (n network) exists() bool { return n.ID != "" }

// isManaged reports whether the agent created this Docker network for a Stellar network.
func (n network) isManaged() bool {
	return n.Labels[managedLabel] != "" && n.Options[bridgeNameOption] == dockerstate.BridgeName(n.Name)
}

// bridgeName returns the name of a bridge network's interface on the host.
func (n network) bridgeName() string {
	return cmp.Or(n.Options[bridgeNameOption], fmt.Sprintf("br-%.12s", n.ID))
}

func (n network) isPlaceholder() bool { return n.ConfigOnly && n.Labels[placeholderLabel] != "" }

func (n network) hasIPv6() bool {
	if n.EnableIPv6 == nil {
		enabled, _ := strconv.ParseBool(n.Options[ipv6Option]) // Docker rejects a malformed value.
		return enabled
	}
	return *n.EnableIPv6
}

// subnet returns the first subnet. The result is invalid if Docker is to pick the subnet.
func (n network) subnet() (subnet netip.Prefix) {
	if len(n.IPAM.Config) > 0 {
		// The ParsePrefix error is safe to ignore, because Docker validates subnets.
		subnet, _ = netip.ParsePrefix(n.IPAM.Config[0].Subnet)
	}
	return subnet
}

// satisfies reports whether the existing network n already matches the desired network. Extra labels and options on n
// are allowed, because dockerd adds defaults.
func (n network) satisfies(target network) bool {
	if !target.isManaged() {
		// If the target is an ordinary Docker network, then any ordinary network will do, whatever its settings.
		return n.exists() && !n.isManaged()
	}
	sameAddresses := slices.EqualFunc(n.IPAM.Config, target.IPAM.Config, func(a, b pool) bool {
		return a.Subnet == b.Subnet && a.IPRange == b.IPRange && a.Gateway == b.Gateway
	})
	options := without(target.Options, ipv4Option, ipv6Option) // Some versions of dockerd drop these options.
	sameSettings := n.Internal == target.Internal && contains(n.Options, options) && contains(n.Labels, target.Labels)
	return sameAddresses && sameSettings
}

// defaultNetwork returns a network with the settings of a plain `docker network create NAME`.
func defaultNetwork(name string) network {
	return network{networkFields: networkFields{Name: name, Driver: "bridge"}}
}

// withSpec returns n with the labels and options of a request added.
func (n network) withSpec(s api.DockerNetworkSpec) network {
	n.Options, n.Labels = merged(n.Options, s.Options), merged(n.Labels, s.Labels)
	return n
}

// managedFor returns the definition that the Docker network n should have once Stellar manages it. The addresses and
// the Internal flag come from the Stellar network s. Most other settings are kept.
func (n network) managedFor(s StellarNetwork) network {
	n.Internal, n.EnableIPv6 = s.Internal, new(false)
	n.Options = merged(n.Options, map[string]string{bridgeNameOption: dockerstate.BridgeName(n.Name)})
	// Drop the labels by which compose recognizes its own networks. Otherwise compose would remove or replace this
	// network, and so disconnect the project's containers from the cluster.
	n.Labels = without(n.Labels, composeProjectLabel, composeHashLabel)
	n.Labels[managedLabel] = s.Name
	_, half := dockerstate.Halves(s.Subnet)
	n.IPAM.Config = []pool{{Subnet: s.Prefix.String(), IPRange: half.String(), Gateway: half.Addr().String()}}
	return n
}

// plainDefault builds an ordinary Docker network to replace the Stellar-managed network n. It is used when the agent
// has no saved copy of the original network.
func (n network) plainDefault(project string) network {
	plain := defaultNetwork(n.Name)
	plain.Internal = n.Internal
	plain.Options, plain.Labels = without(n.Options, bridgeNameOption), without(n.Labels, managedLabel)
	// Restore the project label if the network comes from a compose file. A generated name reveals the project:
	// shop_front belongs to shop. For a custom name, use the project argument.
	key := n.Labels[composeNetworkLabel]
	if prefix, generated := strings.CutSuffix(n.Name, "_"+key); generated {
		project = prefix
	}
	if key != "" && project != "" {
		plain.Labels[composeProjectLabel] = project
	}
	return plain
}

// withAnySubnet returns n without its subnet, so that Docker picks one.
func (n network) withAnySubnet() network {
	n.IPAM.Config = nil
	return n
}

// placeholderFor returns a dummy network that is named after the ID of a replaced network. The dummy has no bridge or
// addresses, and survives `docker network prune`.
//
// Some compose versions store a network ID as a container's network mode, which cannot be changed later. Docker starts
// that container only if some network has the stored value as its ID or name. The dummy passes this check, so the
// container need not be recreated and keeps its files and logs.
func placeholderFor(id, replaced string) network {
	return network{networkFields: networkFields{Name: id, ConfigOnly: true, Labels: map[string]string{placeholderLabel: replaced}}}
}

// merged returns a new map with the entries of base and overrides.
func merged(base, overrides map[string]string) map[string]string {
	all := map[string]string{}
	maps.Copy(all, base)
	maps.Copy(all, overrides)
	return all
}

// without returns a copy of m without the given keys.
func without[V any](m map[string]V, keys ...string) map[string]V {
	rest := map[string]V{}
	maps.Copy(rest, m)
	for _, key := range keys {
		delete(rest, key)
	}
	return rest
}

func contains(m, entries map[string]string) bool {
	for key, value := range entries {
		if m[key] != value {
			return false
		}
	}
	return true
}
