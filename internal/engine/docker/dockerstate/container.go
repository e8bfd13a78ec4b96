// Package dockerstate reads what a user told Docker about a container. dockerd passes containerd
// only the OCI spec: the name, the labels and the DNS settings stay in two JSON files in the
// container's directory. Docker's API is no alternative, because it answers for a container only
// after the start that the agent is holding up. The API gives the health status, and lists stopped containers.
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

	"stellar.io/stellar/internal/base/publish"
)

// Namespace is dockerd's containerd namespace.
const Namespace = "moby"

// remappedNamespace is dockerd's namespace with userns-remap, which ends with the ids of the remapped root.
var remappedNamespace = regexp.MustCompile(`^` + Namespace + `-\d+\.\d+$`)

// PlainNamespace returns Namespace for any containerd namespace of dockerd, and other namespaces as they are.
func PlainNamespace(namespace string) string {
	if strings.HasPrefix(namespace, Namespace+"-") && remappedNamespace.MatchString(namespace) {
		return Namespace
	}
	return namespace
}

// EmbeddedResolver is Docker's DNS server inside a container on a user-defined network.
var EmbeddedResolver = netip.AddrFrom4([4]byte{127, 0, 0, 11})

// Container is what Docker knows about a container. It is immutable.
type Container struct {
	ID string
	// Dir is its directory, which exists until `docker rm`. containerd's record ends with each stop.
	Dir string
	// NetworkOf is the id of --network container:ID.
	NetworkOf string
	// ResolvConf and Hosts: Docker mounts a file of its own there, not one of the user's.
	ResolvConf, Hosts bool
	// Err says why the files could not be read. The remaining fields are zero then.
	Err error

	// Revision is a digest of the names, networks and ports of all containers of its dockerd. A running container
	// needs no new Read while Reader.Revision returns this value. Revision is 0 if the container's image could not be read.
	Revision uint64

	Name, Domainname string
	// Labels are those below stellar.io/ that have a value. Docker has merged the image's into them.
	Labels map[string]string
	// ImageLabels are valid if ImageKnown. The image is read only where a label depends on it.
	ImageLabels map[string]string
	ImageKnown  bool
	// Service and Project are compose's, and never the image's.
	Service, Project string
	Replica          string // its number in the Service
	HealthCheck      bool
	ExposedPorts     []string            // such as 80/tcp, sorted
	Networks         []string            // the user-defined ones, sorted
	Aliases          map[string][]string // by user-defined network, as `--network-alias` or compose has set them
	Ports            []publish.Port      // that Docker publishes for it
	Addresses        []netip.Addr        // in Docker's networks, sorted
	// Networked: Docker gives it an interface, which has the default route.
	Networked bool
	// PeerNames are the names and aliases of all containers on its user-defined networks, stopped
	// ones and its own too: sorted, in lower case. Without such a network, and so without the
	// EmbeddedResolver, there are none.
	PeerNames []string
	// Servers, Search and Options are --dns, --dns-search and --dns-option.
	Servers, Search, Options []string
	ExtraHosts               []string // --add-host, as NAME:ADDRESS
	// OwnServers reports whether --dns has set any Servers. Other modules read it through events.Container.
	OwnServers bool
}

// The labels of compose.
const (
	composeProject = "com.docker.compose.project"
	composeService = "com.docker.compose.service"
	composeNumber  = "com.docker.compose.container-number"
	composeImage   = "com.docker.compose.image"
	composeOneOff  = "com.docker.compose.oneoff"
	composeHash    = "com.docker.compose.config-hash"
)

const labelPrefix = "stellar.io/"

// Matters reports whether this package needs a label of an image.
func Matters(key string) bool { return key == composeHash || strings.HasPrefix(key, labelPrefix) }

// config is the used part of config.v2.json.
type config struct {
	membership
	Image         string // the digest of the image's config, or with the containerd image store of its index
	ImageManifest struct{ Digest string }
	Config        struct {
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
			Aliases                      []string
			EndpointID                   string // changes with each connection to the network
			IPAddress, GlobalIPv6Address string
		}
		Ports portBindings
	}
}

// portBindings are the host's ports by the container's, such as 80/tcp.
type portBindings map[string][]struct{ HostIP, HostPort string }

// hostConfig is the used part of hostconfig.json.
type hostConfig struct {
	DNS        []string `json:"Dns"`
	DNSSearch  []string `json:"DnsSearch"`
	DNSOptions []string `json:"DnsOptions"`
	ExtraHosts []string
}

func (c *membership) name() string { return strings.TrimPrefix(c.Name, "/") }

// ownLabels returns Container.Labels. containerd drops a label without a value, too.
func (c *config) ownLabels() (own map[string]string) {
	for key, value := range c.Config.Labels {
		if strings.HasPrefix(key, labelPrefix) && value != "" {
			if own == nil {
				own = map[string]string{}
			}
			own[key] = value
		}
	}
	return own
}

// createdByCompose reports whether compose, and not the image, has set compose's labels: `docker
// compose build` and `docker commit` put them on images. No image can supply its own digest or the
// container's name. Failing both, the label with the service's hash must not be the image's.
func (c *config) createdByCompose(image func() (map[string]string, error)) bool {
	l := c.Config.Labels
	if digest := l[composeImage]; digest != "" && (digest == c.Image || digest == c.ImageManifest.Digest) {
		return true
	}
	if c.name() == l[composeProject]+"-"+l[composeService]+"-"+l[composeNumber] {
		return true
	}
	if l[composeHash] == "" {
		return false
	}
	labels, err := image()
	return (err == nil || errors.Is(err, ErrNoImage)) && labels[composeHash] != l[composeHash]
}

// compose returns the service and project in the labels. A container of `compose run` is no replica
// of its service.
func (c *config) compose() (service, project string) {
	l := c.Config.Labels
	if strings.EqualFold(l[composeOneOff], "true") {
		return "", l[composeProject]
	}
	return l[composeService], l[composeProject]
}

// exposedPorts returns Container.ExposedPorts. Compose passes `expose: [80]` to Docker without a protocol.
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

// networks reports whether the container has an interface of Docker's, and lists its
// user-defined networks.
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

// aliases returns Container.Aliases.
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

// addresses returns Container.Addresses.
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

// ports leaves out SCTP, and the ports that Docker has yet to pick.
func (p portBindings) ports() []publish.Port {
	var all []publish.Port
	for target, bindings := range p {
		number, name, _ := strings.Cut(target, "/")
		protocol := map[string]uint8{"tcp": unix.IPPROTO_TCP, "udp": unix.IPPROTO_UDP}[name]
		for _, b := range bindings {
			container, containerErr := strconv.ParseUint(number, 10, 16)
			host, err := strconv.ParseUint(b.HostPort, 10, 16)
			address, _ := netip.ParseAddr(b.HostIP) // none means all
			if protocol != 0 && containerErr == nil && err == nil {
				all = append(all, publish.Port{Protocol: protocol, HostPort: uint16(host), Container: uint16(container)}.WithAddress(address))
			}
		}
	}
	ports, _ := publish.Merge(all[:min(len(all), publish.MaxPorts)]) // Docker has refused conflicts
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

// Mounts are the sources of what a spec mounts over /etc/hostname, /etc/resolv.conf and /etc/hosts.
type Mounts struct{ Hostname, ResolvConf, Hosts string }

var mountSource = regexp.MustCompile(`^(/.*/containers|/containers)/([0-9a-f]{64})/(hostname|resolv\.conf|hosts)$`)

// Dir returns Container.Dir of the container with this id, "" if no mount is Docker's.
func (m Mounts) Dir(id string) string {
	if root, _ := m.locate(); root != "" {
		return filepath.Join(root, id)
	}
	return ""
}

// locate returns the directory of all containers' directories, and the id of the container whose
// files are mounted; both are "" if no mount is Docker's.
func (m Mounts) locate() (root, owner string) {
	for _, source := range []string{m.Hostname, m.ResolvConf, m.Hosts} {
		if match := mountSource.FindStringSubmatch(filepath.Clean(source)); match != nil {
			return match[1], match[2]
		}
	}
	return "", ""
}
