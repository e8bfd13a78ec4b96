// Package dockerstate reads the configuration of Docker's containers. dockerd passes only the OCI spec to containerd,
// and keeps the name, the labels and the DNS settings in two JSON files in the container's directory.
//
// The agent delays a container's start to set up its network, and needs the configuration during that delay. Docker's API
// would block until the start completes, so this package reads the files directly. It uses the API for the health status and
// to list stopped containers.
//
// The agent is the main user of this package, and the CLI uses its names and constants. Start with container.go.
package dockerstate

import (
	"errors"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/labelspec"
	"stellar.io/stellar/internal/base/publish"
)

// Namespace is dockerd's containerd namespace.
const Namespace = "moby"

// remappedNamespace matches dockerd's containerd namespace under userns-remap: moby-UID.GID, with the IDs of the
// remapped root user.
var remappedNamespace = regexp.MustCompile(`^` + Namespace + `-\d+\.\d+$`)

// PlainNamespace maps dockerd's containerd namespace under userns-remap, "moby-UID.GID", to "moby". It returns any
// other namespace unchanged.
func PlainNamespace(namespace string) string {
	if strings.HasPrefix(namespace, Namespace+"-") && remappedNamespace.MatchString(namespace) {
		return Namespace
	}
	return namespace
}

// EmbeddedResolver is Docker's DNS server inside a container on a user-defined network.
var EmbeddedResolver = netip.AddrFrom4([4]byte{127, 0, 0, 11})

// Container is a snapshot of Docker's state for one container. It is immutable.
type Container struct {
	ID string
	// Dir is Docker's state directory for the container. It exists until `docker rm`, whereas containerd's record of
	// the container is deleted at every stop.
	Dir string
	// NetworkOf is the ID of the container whose network namespace this container shares (--network container:ID).
	NetworkOf string
	// ResolvConf and Hosts report whether /etc/resolv.conf and /etc/hosts are Docker's generated files, and not files
	// that the user has mounted.
	ResolvConf, Hosts bool
	// Err is the error from reading Docker's state files for the container. If Err is set, the fields below are zero.
	Err error

	// Revision tells the caller whether this snapshot is still current. A running container need not be read again as
	// long as Reader.Revision returns the same value.
	//
	// A snapshot also depends on other containers, for example through PeerNames. The value is therefore a hash over
	// the names, networks and ports of all Docker containers. If reading the image failed, the value is 0, so that the
	// caller tries again.
	Revision uint64

	Name, Domainname string
	// Labels holds the non-empty labels that look like Stellar's, including the labels inherited from the image.
	Labels map[string]string
	// ImageLabels holds the image's labels, and ImageKnown reports whether they were read successfully. They are read
	// only for containers with a stellar.io/ label.
	ImageLabels map[string]string
	ImageKnown  bool
	// Service and Project come from the labels that compose set on the container. Labels inherited from the image are
	// ignored.
	Service, Project string
	Replica          string // the container's replica number within Service
	HealthCheck      bool
	ExposedPorts     []string            // such as 80/tcp, sorted
	Networks         []string            // the container's user-defined Docker networks, sorted
	Aliases          map[string][]string // the aliases from --network-alias or compose, keyed by network
	Ports            []publish.Port      // the ports that Docker publishes for the container
	Addresses        []netip.Addr        // the container's addresses in Docker's networks, sorted
	Endpoints        map[string]Endpoint // keyed by network; a network is missing until Docker has saved its ID or address
	// Networked reports whether Docker gives the container an interface. That interface carries the default route.
	Networked bool
	// OnDefaultBridge reports whether the container is on Docker's built-in network bridge.
	OnDefaultBridge bool
	// PeerNames lists the container names and aliases on this container's user-defined networks, sorted and in lower
	// case. Stopped containers are included, and so is this container. An empty list means that this container does not
	// use Docker's embedded DNS server.
	PeerNames []string
	// Servers, Search and Options are --dns, --dns-search and --dns-option.
	Servers, Search, Options []string
	ExtraHosts               []string // --add-host, as NAME:ADDRESS
}

// Endpoint is a container's connection to one Docker network. Docker saves it only after the container has started.
// Until then, its fields are empty or describe an earlier run.
type Endpoint struct {
	NetworkID string
	Addr      netip.Addr // the container's IPv4 address
	HasIPv6   bool
}

// Compose sets these labels on the containers that it creates.
const (
	composeProject = "com.docker.compose.project"
	composeService = "com.docker.compose.service"
	composeNumber  = "com.docker.compose.container-number"
	composeImage   = "com.docker.compose.image"
	composeOneOff  = "com.docker.compose.oneoff"
	composeHash    = "com.docker.compose.config-hash"
)

// These labels mark the container of an entry of compose's `jobs`.
const (
	// JobLabel is compose's label for a job. `stellar compose` adds it to a job that compose runs like a service.
	JobLabel = "com.docker.compose.job"
	// engineJobLabel is on each container that dockerd's jobs extension creates.
	engineJobLabel = "com.docker.job.id"
)

// IsOneOff reports whether a container with these labels comes from `compose run` or belongs to a job. Such a container
// has compose's service label, but is not a replica of any service.
func IsOneOff(labels map[string]string) bool {
	return strings.EqualFold(labels[composeOneOff], "true") || labels[JobLabel] != "" || labels[engineJobLabel] != ""
}

// Matters reports whether this package needs the image label with the given key.
func Matters(key string) bool { return key == composeHash || labelspec.Resembles(key) }

// config holds the fields of Docker's config.v2.json that this package uses.
type config struct {
	membership
	Image         string // the image ID: a config digest, or an index digest if Docker uses the containerd image store
	ImageManifest struct{ Digest string }
	State         struct{ Running bool }
	Config        struct {
		Hostname     string
		Domainname   string
		Labels       map[string]string
		Healthcheck  struct{ Test []string }
		ExposedPorts map[string]struct{}
	}
}

// membership is the part of config.v2.json that can change while the container runs.
type membership struct {
	Name            string // with a leading slash
	NetworkSettings struct {
		Networks map[string]struct {
			Aliases, Links               []string
			NetworkID                    string
			EndpointID                   string // changes with each connection to the network
			IPAddress, GlobalIPv6Address string
		}
		Ports portBindings
	}
}

// portBindings maps a container port, such as 80/tcp, to the host addresses and ports on which it is published.
type portBindings map[string][]struct{ HostIP, HostPort string }

// hostConfig holds the fields of Docker's hostconfig.json that this package uses.
type hostConfig struct {
	DNS        []string `json:"Dns"`
	DNSSearch  []string `json:"DnsSearch"`
	DNSOptions []string `json:"DnsOptions"`
	ExtraHosts []string
}

func (c *membership) name() string { return strings.TrimPrefix(c.Name, "/") }

// ownLabels returns the labels that look like Stellar's. It omits labels with an empty value, as containerd does.
func (c *config) ownLabels() (own map[string]string) {
	for key, value := range c.Config.Labels {
		if labelspec.Resembles(key) && value != "" {
			if own == nil {
				own = map[string]string{}
			}
			own[key] = value
		}
	}
	return own
}

// createdByCompose reports whether compose created the container. Compose's labels alone are no proof, because a
// container also inherits them from an image made by `docker compose build` or `docker commit`. One of these signs must
// show that the labels were not inherited:
//   - The label com.docker.compose.image equals the image's digest. An image cannot contain its own digest.
//   - The container's name is PROJECT-SERVICE-NUMBER, with the values from the labels.
//   - The container's config-hash label differs from the image's config-hash label.
func (c *config) createdByCompose(image func() (map[string]string, error)) bool {
	l := c.Config.Labels
	digest := l[composeImage]
	matchesImage := digest == c.Image || digest == c.ImageManifest.Digest
	if digest != "" && matchesImage {
		return true
	}
	if c.name() == l[composeProject]+"-"+l[composeService]+"-"+l[composeNumber] {
		return true
	}
	if l[composeHash] == "" {
		return false
	}
	labels, err := image()
	if err != nil && !errors.Is(err, ErrNoImage) {
		return false
	}
	return labels[composeHash] != l[composeHash]
}

// compose returns the service and project from the container's labels. service is "" for a one-off container.
func (c *config) compose() (service, project string) {
	l := c.Config.Labels
	if IsOneOff(l) {
		return "", l[composeProject]
	}
	return l[composeService], l[composeProject]
}

// exposedPorts returns the sorted exposed ports, such as 80/tcp. The protocol defaults to TCP, because compose passes
// `expose: [80]` to Docker without a protocol.
func (c *config) exposedPorts() (ports []string) {
	for port := range c.Config.ExposedPorts {
		if !strings.Contains(port, "/") {
			port += "/tcp"
		}
		ports = append(ports, port)
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

func (c *config) hasHealthCheck() bool {
	test := c.Config.Healthcheck.Test
	return len(test) > 0 && test[0] != "NONE"
}

// networks summarizes the container's Docker networks. The first result is true if Docker gives the container an
// interface, as it does on every network except "none" and "host". The second result lists the user-defined networks,
// sorted.
func (c *membership) networks() (networked bool, userDefined []string) {
	for name := range c.NetworkSettings.Networks {
		switch name {
		case "none", "host":
		case "bridge":
			networked = true
		default:
			networked, userDefined = true, append(userDefined, name)
		}
	}
	slices.Sort(userDefined)
	return networked, userDefined
}

// aliases returns the container's aliases, keyed by network.
func (c *membership) aliases() (all map[string][]string) {
	for name, endpoint := range c.NetworkSettings.Networks {
		if len(endpoint.Aliases) > 0 {
			if all == nil {
				all = map[string][]string{}
			}
			all[name] = endpoint.Aliases
		}
	}
	return all
}

// addresses returns the container's IPv4 and IPv6 addresses in Docker's networks, sorted.
func (c *membership) addresses() (all []netip.Addr) {
	for _, endpoint := range c.NetworkSettings.Networks {
		for _, text := range []string{endpoint.IPAddress, endpoint.GlobalIPv6Address} {
			if addr, err := netip.ParseAddr(text); err == nil {
				all = append(all, addr)
			}
		}
	}
	slices.SortFunc(all, netip.Addr.Compare)
	return all
}

// endpoints returns the container's saved endpoints, keyed by network.
func (c *membership) endpoints() (all map[string]Endpoint) {
	for name, saved := range c.NetworkSettings.Networks {
		addr, _ := netip.ParseAddr(saved.IPAddress) // A stopped container has no address.
		if saved.NetworkID == "" && !addr.IsValid() {
			continue
		}
		if all == nil {
			all = map[string]Endpoint{}
		}
		all[name] = Endpoint{NetworkID: saved.NetworkID, Addr: addr, HasIPv6: saved.GlobalIPv6Address != ""}
	}
	return all
}

// ports returns the published TCP and UDP ports. It omits SCTP, and bindings whose host port Docker has not assigned
// yet.
func (p portBindings) ports() []publish.Port {
	var all []publish.Port
	for target, bindings := range p {
		number, name, _ := strings.Cut(target, "/")
		protocol := map[string]uint8{"tcp": unix.IPPROTO_TCP, "udp": unix.IPPROTO_UDP}[name]
		for _, b := range bindings {
			container, containerErr := strconv.ParseUint(number, 10, 16)
			host, err := strconv.ParseUint(b.HostPort, 10, 16)
			address, _ := netip.ParseAddr(b.HostIP) // An empty HostIP gives the zero Addr, which means all addresses.
			if protocol != 0 && containerErr == nil && err == nil {
				all = append(all, publish.Port{Protocol: protocol, HostPort: uint16(host), Container: uint16(container)}.WithAddress(address))
			}
		}
	}
	// Merge fails for conflicting ports. The error is ignored, because Docker has already rejected any conflict.
	ports, _ := publish.Merge(all[:min(len(all), publish.MaxPorts)])
	return ports
}

// namesIn returns the names under which Docker resolves the container in any of the networks.
func (c *membership) namesIn(networks []string) (names []string) {
	for name, endpoint := range c.NetworkSettings.Networks {
		if slices.Contains(networks, name) {
			names = append(append(names, c.name()), endpoint.Aliases...)
		}
	}
	return names
}

// Mounts holds the host paths that an OCI spec mounts at /etc/hostname, /etc/resolv.conf and /etc/hosts.
type Mounts struct{ Hostname, ResolvConf, Hosts string }

var mountSource = regexp.MustCompile(`^(/.*/containers|/containers)/([0-9a-f]{64})/(hostname|resolv\.conf|hosts)$`)

// Dir returns Docker's state directory for the container with this ID, or "" if none of the mounts comes from Docker.
func (m Mounts) Dir(id string) string {
	if root, _ := m.locate(); root != "" {
		return filepath.Join(root, id)
	}
	return ""
}

// locate returns Docker's "containers" directory, and the ID of the container whose files are mounted. Both are "" if
// none of the mounts comes from Docker.
func (m Mounts) locate() (root, owner string) {
	for _, source := range []string{m.Hostname, m.ResolvConf, m.Hosts} {
		if match := mountSource.FindStringSubmatch(filepath.Clean(source)); match != nil {
			return match[1], match[2]
		}
	}
	return "", ""
}
