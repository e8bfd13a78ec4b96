package dockerapi

import (
	"net/netip"
	"slices"
	"time"
)

// The types of this file have the field names of Docker's API.

const (
	localScope   = "local"
	bridgeDriver = "bridge"

	// caddyNetworkLabel names the network in which caddy-docker-proxy looks up a container's address.
	caddyNetworkLabel = "caddy_ingress_network"
)

// containerSummary is an element of /containers/json.
type containerSummary struct {
	ID              string `json:"Id"`
	Names           []string
	Image, ImageID  string
	State, Status   string
	Created         int64
	Ports           []summaryPort
	Labels          map[string]string
	HostConfig      hostConfig
	NetworkSettings struct{ Networks map[string]endpoint }
}

type summaryPort struct {
	PrivatePort uint16
	Type        string
}

type hostConfig struct{ NetworkMode string }

type endpoint struct {
	NetworkID   string
	IPAddress   netip.Addr
	IPPrefixLen int
}

// containerDetail is the answer to /containers/ID/json.
type containerDetail struct {
	ID         string `json:"Id"`
	Name       string
	Image      string // the image's ID
	Created    time.Time
	State      containerState
	HostConfig hostConfig
	Config     struct {
		Image        string
		Labels       map[string]string
		ExposedPorts map[string]struct{} `json:",omitempty"`
	}
	NetworkSettings struct {
		Ports    map[string][]struct{} // Host port bindings are left null, because they are useless on other machines.
		Networks map[string]endpoint
	}
}

type containerState struct {
	Status                      string
	Running, Paused, Restarting bool
	ExitCode                    int
	StartedAt, FinishedAt       time.Time               `json:",omitzero"`
	Health                      struct{ Status string } `json:",omitzero"`
}

// networkDetail is the answer to /networks/ID, and an element of /networks.
type networkDetail struct {
	ID                  string `json:"Id"`
	Name, Scope, Driver string
	Internal, Ingress   bool
	IPAM                struct{ Config []networkRange }
	Labels              struct{}
	Containers          map[string]networkMember
}

type networkRange struct{ Subnet netip.Prefix }

type networkMember struct {
	Name        string
	IPv4Address netip.Prefix
}

// openPorts returns the ports that Docker lists: none for a stopped container or a sidecar.
func (c *Container) openPorts() []Port {
	if !c.Address.IsValid() {
		return nil
	}
	return c.Ports
}

func (n Network) summarize(c *Container, now time.Time) containerSummary {
	out := containerSummary{
		ID: c.ID, Names: []string{"/" + c.Name}, Image: c.Image, ImageID: c.ImageID, State: c.State, Status: c.status(now),
		Created: c.Created.Unix(), Ports: []summaryPort{}, Labels: c.Labels,
	}
	out.HostConfig, out.NetworkSettings.Networks = n.attachment(c)
	for _, p := range c.openPorts() {
		out.Ports = append(out.Ports, summaryPort{p.Number, p.Protocol})
	}
	return out
}

func (n Network) inspect(c *Container) containerDetail {
	out := containerDetail{ID: c.ID, Name: "/" + c.Name, Image: c.ImageID, Created: c.Created}
	out.State = containerState{Status: c.State, Running: c.active(), Paused: c.State == Paused, Restarting: c.State == Restarting, ExitCode: c.ExitCode}
	out.State.Health.Status = c.Health
	if c.HasProcess() {
		out.State.StartedAt = c.Since
	} else {
		out.State.FinishedAt = c.Since
	}
	out.HostConfig, out.NetworkSettings.Networks = n.attachment(c)
	out.Config.Image, out.Config.Labels = c.Image, c.Labels
	out.Config.ExposedPorts, out.NetworkSettings.Ports = map[string]struct{}{}, map[string][]struct{}{}
	for _, p := range c.Ports {
		out.Config.ExposedPorts[p.String()] = struct{}{}
	}
	for _, p := range c.openPorts() {
		out.NetworkSettings.Ports[p.String()] = nil
	}
	return out
}

// attachment returns a container's network mode and endpoints. As in Docker, a sidecar has the mode "container:ID" and
// no endpoints.
func (n Network) attachment(c *Container) (hostConfig, map[string]endpoint) {
	if c.NetworkOf != "" {
		return hostConfig{"container:" + c.NetworkOf}, map[string]endpoint{}
	}
	addr, prefixLength := n.addressOf(c)
	// Report a single endpoint. Prometheus and caddy-docker-proxy create one target per endpoint, so more would cause
	// duplicates.
	name := n.Name
	if requested := c.Labels[caddyNetworkLabel]; n.hasName(requested) {
		name = requested
	}
	return hostConfig{name}, map[string]endpoint{name: {n.ID, addr, prefixLength}}
}

// addressOf returns the address to report for c. That is normally c's Stellar address. If the API client is in the same
// Docker subnet as c, it is c's Docker address. The client's subnets are in n.clientSubnets, which snapshot.seenBy
// fills in.
func (n Network) addressOf(c *Container) (addr netip.Addr, prefixLength int) {
	if slices.Contains(n.clientSubnets, c.DockerAddress.Masked()) {
		return c.DockerAddress.Addr(), c.DockerAddress.Bits()
	}
	return c.Address, n.prefixLength(c.Address)
}

func (n Network) prefixLength(addr netip.Addr) int {
	for _, p := range n.Prefixes {
		if p.Contains(addr) {
			return p.Bits()
		}
	}
	return 0
}

func (n Network) describe(containers []*Container) networkDetail {
	out := networkDetail{ID: n.ID, Name: n.Name, Scope: localScope, Driver: bridgeDriver, Internal: n.Internal, Containers: map[string]networkMember{}}
	for _, p := range n.Prefixes {
		out.IPAM.Config = append(out.IPAM.Config, networkRange{p})
	}
	for _, c := range containers {
		if c.Address.IsValid() {
			out.Containers[c.ID] = networkMember{c.Name, netip.PrefixFrom(n.addressOf(c))}
		}
	}
	return out
}

// imageDetail is the answer to /images/ID/json.
type imageDetail struct {
	ID       string `json:"Id"`
	RepoTags []string
}

type versionInfo struct {
	Platform                         struct{ Name string }
	APIVersion                       string `json:"ApiVersion"`
	Version, MinAPIVersion, Os, Arch string
}

type systemInfo struct {
	Name, ServerVersion, OSType                                        string
	Containers, ContainersRunning, ContainersPaused, ContainersStopped int
	Swarm                                                              struct{ LocalNodeState string }
}
