package networks

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/engine/docker/dockerstate"
	"stellar.io/stellar/ipam"
)

// dockerLabel marks the networks of Docker that the agent has created. Its value is the name of Stellar's network.
const dockerLabel = "stellar.io/network"

const bridgeNameOption = "com.docker.network.bridge.name"

// dockerNetwork is a network as Docker's API takes and returns it.
type dockerNetwork struct {
	Name     string
	Driver   string
	Internal bool
	// EnableIPv6 is always sent, because daemon.json may switch it on for new networks.
	EnableIPv6 bool
	IPAM       struct{ Config []dockerPool }
	Options    map[string]string
	Labels     map[string]string
}

type dockerPool struct{ Subnet, IPRange, Gateway string }

// dockerNetworkFor returns the network of Docker that is this node's part of n.
func dockerNetworkFor(s api.DockerNetworkSpec, n Network) dockerNetwork {
	d := dockerNetwork{Name: s.Name, Driver: "bridge", Internal: n.Access.Internal, Options: map[string]string{}, Labels: map[string]string{}}
	maps.Copy(d.Options, s.Options)
	maps.Copy(d.Labels, s.Labels)
	d.Options[bridgeNameOption], d.Labels[dockerLabel] = dockerstate.BridgeName(s.Name), n.Name
	_, half := dockerstate.Halves(n.Subnet.Prefix)
	d.IPAM.Config = []dockerPool{{Subnet: n.ownPrefix().String(), IPRange: half.String(), Gateway: half.Addr().String()}}
	return d
}

// ownPrefix returns the prefix that has this node's subnet. Docker's subnet cannot grow with the network.
func (n Network) ownPrefix() netip.Prefix {
	prefixes := n.Prefixes()
	return prefixes[max(0, slices.IndexFunc(prefixes, n.Subnet.Prefix.Overlaps))]
}

// isOurs reports whether the agent has created the network.
func (d dockerNetwork) isOurs() bool {
	return d.Labels[dockerLabel] != "" && d.Options[bridgeNameOption] == dockerstate.BridgeName(d.Name)
}

// satisfies reports whether d has all that want has. Docker adds options of its own.
func (d dockerNetwork) satisfies(want dockerNetwork) bool {
	covers := func(have, want map[string]string) bool {
		for key, value := range want {
			if have[key] != value {
				return false
			}
		}
		return true
	}
	return d.Internal == want.Internal && slices.Equal(d.IPAM.Config, want.IPAM.Config) && covers(d.Options, want.Options) && covers(d.Labels, want.Labels)
}

// dockerObstacle says why no network of Docker can be this node's part of n; "" if one can.
func (n Network) dockerObstacle() string {
	switch {
	case n.First():
		return "it is Stellar's default network"
	case !n.Subnet.Prefix.IsValid() || n.Overlap.Prefix.IsValid():
		return "this machine has no subnet in it"
	case n.Project.Fixed:
		return "it has an ipam subnet"
	case n.Subnet.Prefix.Bits() > dockerstate.MaxSubnetBits:
		return fmt.Sprintf("this machine's subnet is a /%d, and Docker needs half of a /%d", n.Subnet.Prefix.Bits(), dockerstate.MaxSubnetBits)
	case !n.admits(dockerstate.Namespace):
		return "it is closed to the containerd namespace " + dockerstate.Namespace
	}
	return ""
}

// checkForDocker refuses a network with the flag Docker that could not keep that promise.
func checkForDocker(c ipam.CreateNetwork) error {
	switch {
	case !c.Docker:
	case c.Name == ipam.DefaultNetwork || c.Name == "bridge":
		return api.Errorf(api.CodeInvalid, "Docker reserves the name %s", c.Name).WithHint("choose another name")
	case c.SubnetBits > dockerstate.MaxSubnetBits:
		return api.Errorf(api.CodeInvalid, "each node's subnet of %s would be a /%d, and Docker needs half of a /%d", c.Name, c.SubnetBits, dockerstate.MaxSubnetBits).
			WithHint("use --subnet-prefix 24; for a network that exists, first: stellar network set " + c.Name + " --subnet-prefix 24")
	case !(ipam.Access{Namespaces: c.Namespaces}).Admits(dockerstate.Namespace):
		return api.Errorf(api.CodeInvalid, "network %s would be closed to Docker's containerd namespace", c.Name).WithHint("add " + dockerstate.Namespace + " to --allow-namespace")
	}
	return nil
}

// dockerDaemon has the calls of Docker's API that concern its networks.
type dockerDaemon struct{ *dockerstate.API }

// networks returns Docker's networks by name.
func (d dockerDaemon) networks(ctx context.Context) (map[string]dockerNetwork, error) {
	var list []dockerNetwork
	err := d.Get(ctx, "/networks", "", &list)
	byName := make(map[string]dockerNetwork, len(list))
	for _, n := range list {
		byName[n.Name] = n
	}
	return byName, err
}

// containers returns the ids of the containers in a network, also of the stopped ones.
func (d dockerDaemon) containers(ctx context.Context, network string) (ids []string, err error) {
	var list []struct{ ID string }
	err = d.Get(ctx, "/containers/json", fmt.Sprintf(`{"network":[%q]}`, network), &list)
	for _, c := range list {
		ids = append(ids, c.ID)
	}
	return ids, err
}

// obstacle says why this dockerd lets no other machine reach its containers; "" if it does.
func (d dockerDaemon) obstacle(ctx context.Context) (string, error) {
	var info struct{ FirewallBackend struct{ Driver string } }
	if err := d.Get(ctx, "/info", "", &info); err != nil || !strings.HasPrefix(info.FirewallBackend.Driver, "nftables") {
		return "", err
	}
	return "Docker's firewall backend is nftables", nil
}

func (d dockerDaemon) create(ctx context.Context, n dockerNetwork) error {
	return d.Send(ctx, http.MethodPost, "/networks/create", n)
}

// removeUnused removes a network unless a container is in it, and reports whether it has.
func (d dockerDaemon) removeUnused(ctx context.Context, network string) (bool, error) {
	if ids, err := d.containers(ctx, network); err != nil || len(ids) > 0 {
		return false, err
	}
	err := d.Send(ctx, http.MethodDelete, "/networks/"+url.PathEscape(network), nil)
	return err == nil, err
}
