package compose

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/internal/base/labelspec"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/ipam"
)

// Service is a compose service or job, together with the settings that Stellar's override applies to it.
type Service struct {
	Name   string
	Config ServiceConfig
	Job    bool    // it is an entry of `jobs`; see job.go
	Run    *OneOff // set only if this service is the target of `compose run`

	Mode     string     // the network_mode that replaces the engine's networks; "" for no change
	Networks []*Network // the service's Stellar networks, in the order of the stellar.io/network label
	Labels   map[string]string
	Hostname string         // the hostname that the override sets; "" for no change
	Owner    string         // the service whose network namespace this service shares
	Fixed    []publish.Port // the fixed host ports that the service publishes
	Mappings []string       // all port mappings of the service
	findings

	declared map[string]*Network // the project's networks, by their key in the compose file
}

// Join adds the service to the Stellar equivalent of each of its compose networks. It returns false if the service
// joins nothing. The callback addOptions runs once per network, to translate options such as aliases.
func (s *Service) Join(addOptions func(*Network, ServiceNetwork)) bool {
	if s.Config.NetworkMode != "" || len(s.Config.Networks) == 0 {
		return false
	}
	s.joinNetworks(s.declared, addOptions)
	if len(s.Networks) == 0 {
		return false
	}
	if len(s.Config.DNS) > 0 && s.Setting(labels.DNS) == "" {
		// Pass the service's `dns` servers to Stellar in a label. If the engine made the container query these servers
		// directly, the container could not resolve the names of the other services.
		s.Labels[labels.DNS] = strings.Join(s.Config.DNS, ",")
	}
	s.addAAAA()
	s.addLinks()
	return true
}

// ContainerName returns the name that both engines give a replica, counted from 1.
func ContainerName(project, service string, config ServiceConfig, replica int) string {
	return cmp.Or(config.ContainerName, fmt.Sprintf("%s-%s-%d", project, service, replica))
}

// addAAAA sets the AAAA label if one of the service's networks has enable_ipv6. It sets the label even while IPv6 is
// off in the cluster, so that turning IPv6 on does not recreate containers.
func (s *Service) addAAAA() {
	hasIPv6 := slices.ContainsFunc(s.Networks, func(n *Network) bool { return n.IPv6 })
	if s.Setting(labels.AAAA) == "" && hasIPv6 {
		s.Labels[labels.AAAA] = "true"
	}
}

// Setting returns the value of the service's label or annotation with this key in the compose file.
func (s *Service) Setting(key string) string {
	return cmp.Or(s.Config.Labels[key], s.Config.Annotations[key])
}

// Extend appends items to a label whose value is a comma-separated list. The items from the compose file come first.
func (s *Service) Extend(key string, more []string) {
	if len(more) > 0 {
		s.Labels[key] = strings.Trim(cmp.Or(s.Labels[key], s.Setting(key))+","+strings.Join(more, ","), ",")
	}
}

// joinNetworks sets s.Networks and the network label. As in Docker, the networks are sorted by the compose options
// `gw_priority` and `priority`, and then by name. The first network provides the default route. The service's
// mac_address applies to the network with the highest `priority`, regardless of `gw_priority`.
func (s *Service) joinNetworks(networks map[string]*Network, addOptions func(*Network, ServiceNetwork)) {
	of := s.Config.Networks
	order := slices.Sorted(maps.Keys(of))
	slices.SortStableFunc(order, func(a, b string) int { return cmp.Compare(of[b].Priority, of[a].Priority) })
	highest := order[0]
	slices.SortStableFunc(order, func(a, b string) int { return cmp.Compare(of[b].GatewayPriority, of[a].GatewayPriority) })
	s.Mode = "none"
	for _, key := range order {
		n, options := networks[key], of[key]
		switch {
		case n == nil:
			s.Fail("network %s is not defined", key)
		case n.mode != "" && n.mode != "bridge" && len(order) > 1:
			s.Fail("network %s is nerdctl's %s, which excludes other networks", key, n.mode)
		case n.mode != "":
			s.Mode = n.mode
		default:
			if key == highest {
				options.MACAddress = cmp.Or(options.MACAddress, s.Config.MACAddress)
			}
			s.Networks = append(s.Networks, n)
			addOptions(n, options)
		}
	}
	s.addLabelledNetworks()
	var names []string
	for _, n := range s.Networks {
		if !slices.Contains(names, n.Name) {
			names = append(names, n.Name)
		}
	}
	if len(names) > 0 {
		s.Labels[labels.Network] = strings.Join(names, ",")
	}
}

// addLabelledNetworks adds the networks that the compose file lists in the service's stellar.io/network label.
func (s *Service) addLabelledNetworks() {
	for name := range strings.SplitSeq(s.Setting(labels.Network), ",") {
		name = strings.TrimSpace(name)
		if name == "" {
			continue
		}
		if labelspec.AlwaysDeclines(name) {
			s.Fail("%s=%s contradicts the service's networks; to keep the service out, give it `network_mode: bridge` or `network_mode: none`", labels.Network, name)
			continue
		}
		n := &Network{Key: name, External: true}
		n.Name = name
		if name == "true" {
			n.Name = ipam.DefaultNetwork
		}
		s.Networks = append(s.Networks, n)
	}
}

// AddAliases adds the service's aliases in network n to Stellar's aliases label. It warns of invalid aliases.
func (s *Service) AddAliases(n *Network, o ServiceNetwork) {
	var aliases []string
	for _, alias := range o.Aliases {
		if labels.ValidName(alias) {
			aliases = append(aliases, alias)
		} else {
			s.Ignore("the alias %q, which is not a host name", alias)
		}
	}
	s.Extend(labels.Aliases+"."+n.Name, aliases)
}

// addLinks copies the links that define an alias into Stellar's links label. A link without an alias needs no label,
// because the target's name already resolves.
func (s *Service) addLinks() {
	var links []string
	for _, link := range slices.Concat(s.Config.Links, s.Config.ExternalLinks) {
		switch name, alias, aliased := strings.Cut(link, ":"); {
		case !aliased || alias == name:
		case labels.ValidName(name) && labels.ValidName(alias):
			links = append(links, link)
		default:
			s.Ignore("the link %q, which is not a pair of host names", link)
		}
	}
	s.Extend(labels.Links, links)
}

// hideFromPeers removes the service's DNS names and fixed addresses from the one-off container of `compose run`.
// Otherwise that container would receive some of the service's traffic, or conflict with the service's regular
// container.
func (s *Service) hideFromPeers() {
	for _, set := range []map[string]string{s.Config.Labels, s.Config.Annotations, maps.Clone(s.Labels)} {
		for key := range set {
			for _, plain := range []string{labels.Aliases, labels.IP, labels.MAC, labels.Hostname, labels.Ready, labels.Ports} {
				if key == plain || strings.HasPrefix(key, plain+".") {
					s.Unset(key)
				}
			}
		}
	}
	name := strings.Trim(notInName.ReplaceAllString(strings.ToLower(s.Name), "-"), "-")
	s.Hostname = strings.TrimPrefix(name[:min(len(name), 59)]+"-run", "-") // A DNS label is limited to 63 bytes.
	s.Labels[labels.Service] = s.Hostname
}

// Unset removes a label. If the compose file sets the label, Unset overrides it with an empty value, which makes
// containerd drop the label.
func (s *Service) Unset(key string) {
	delete(s.Labels, key)
	if s.Config.Labels[key] != "" {
		s.Labels[key] = ""
	}
}

// checkLabels records an error for each label that the agent would reject, so that the command fails before it replaces
// a running container.
func (s *Service) checkLabels() {
	all := map[string]string{}
	for _, set := range []map[string]string{s.Config.Annotations, s.Config.Labels, s.Labels} {
		maps.Copy(all, set)
	}
	var requested labels.Wish
	for _, key := range slices.Sorted(maps.Keys(all)) {
		if !labelspec.Resembles(key) || all[key] == "" {
			continue
		}
		if rejected := requested.Set(key, all[key]); rejected != nil {
			s.Fail("%w", rejected)
		}
	}
	if n := strings.Count(all[labels.Network], ",") + 1; n > labels.MaxNetworks {
		s.Fail("too many networks: %d (maximum %d)", n, labels.MaxNetworks)
	}
}
