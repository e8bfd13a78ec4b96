// Package dockerstate reads what a user told Docker about a container. dockerd passes containerd
// only the OCI spec: the name, the labels and the DNS settings stay in two JSON files in the
// container's directory. Docker's API is no alternative, because it answers for a container only
// after the start that the agent is holding up.
package dockerstate

import (
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// Namespace is dockerd's containerd namespace.
const Namespace = "moby"

// EmbeddedResolver is Docker's DNS server inside a container on a user-defined network.
var EmbeddedResolver = netip.AddrFrom4([4]byte{127, 0, 0, 11})

// Container is what Docker knows about a container. It is immutable.
type Container struct {
	ID string
	// NetworkOf is the id of --network container:ID.
	NetworkOf string
	// ResolvConf and Hosts: Docker mounts a file of its own there, not one of the user's.
	ResolvConf, Hosts bool
	// Err says why the files could not be read. The remaining fields are zero then.
	Err error

	Name, Domainname string
	// Service and Project are compose's, and never the image's.
	Service, Project string
	// Networked: Docker gives it an interface, which has the default route.
	Networked bool
	// PeerNames are the names and aliases of all containers on its user-defined networks, stopped
	// ones and its own too: sorted, in lower case. Without such a network, and so without the
	// EmbeddedResolver, there are none.
	PeerNames []string
	// OwnServers: --dns. Search and Options are --dns-search and --dns-option.
	OwnServers      bool
	Search, Options []string
	ExtraHosts      []string // --add-host, as NAME:ADDRESS
}

// config is the used part of config.v2.json.
type config struct {
	Name   string // with a leading slash
	Image  string // the image's digest
	Config struct {
		Domainname string
		Labels     struct {
			Project string `json:"com.docker.compose.project"`
			Service string `json:"com.docker.compose.service"`
			Number  string `json:"com.docker.compose.container-number"`
			Image   string `json:"com.docker.compose.image"`
			OneOff  string `json:"com.docker.compose.oneoff"`
		}
	}
	NetworkSettings struct {
		Networks map[string]struct{ Aliases []string }
	}
}

// hostConfig is the used part of hostconfig.json.
type hostConfig struct {
	DNS        []string `json:"Dns"`
	DNSSearch  []string `json:"DnsSearch"`
	DNSOptions []string `json:"DnsOptions"`
	ExtraHosts []string
}

func (c *config) name() string { return strings.TrimPrefix(c.Name, "/") }

// compose returns the service and project of a container that compose has created. Docker merges
// the image's labels into the container's, and `docker compose build` puts these two on the image.
// So they count only beside something that no image can supply: its own digest, or the container's
// name. A container of `compose run` is no replica of its service.
func (c *config) compose() (service, project string) {
	l := c.Config.Labels
	if (l.Image == "" || l.Image != c.Image) && c.name() != l.Project+"-"+l.Service+"-"+l.Number {
		return "", ""
	}
	if strings.EqualFold(l.OneOff, "true") {
		return "", l.Project
	}
	return l.Service, l.Project
}

// networks reports whether the container has an interface of Docker's, and lists its
// user-defined networks.
func (c *config) networks() (networked bool, userDefined []string) {
	for name := range c.NetworkSettings.Networks {
		switch name {
		case "none", "host":
		case "bridge":
			networked = true
		default:
			networked, userDefined = true, append(userDefined, name)
		}
	}
	return networked, userDefined
}

// namesIn returns the names under which Docker resolves the container in any of the networks.
func (c *config) namesIn(networks []string) (names []string) {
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
