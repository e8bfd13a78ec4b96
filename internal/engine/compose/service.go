package compose

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/ipam"
)

// Service is what the override says about one service.
type Service struct {
	Name   string
	Config ServiceConfig
	Run    *OneOff // nil unless `compose run` names this service

	Mode     string     // the network_mode that leaves it only Networks; empty: unchanged
	Networks []*Network // Stellar's, in the order of the label
	Labels   map[string]string
	Hostname string         // empty: unchanged
	Owner    string         // the service whose network namespace it shares
	Fixed    []publish.Port // all host ports that it needs
	Mappings []string       // all that it publishes
	findings

	declared map[string]*Network // the project's, by key
}

// Join puts the service into Stellar's counterparts of its networks, and reports whether it has any.
// addOptions translates what the service says about its interface in each.
func (s *Service) Join(addOptions func(*Network, ServiceNetwork)) bool {
	if s.Config.NetworkMode != "" || len(s.Config.Networks) == 0 {
		return false
	}
	if s.joinNetworks(s.declared, addOptions); len(s.Networks) == 0 {
		return false
	}
	if len(s.Config.DNS) > 0 && s.Setting(labels.DNS) == "" {
		// With the engine's own option the container would not resolve the other services.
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

// addAAAA translates enable_ipv6, also while IPv6 is off, so that the switch recreates no container.
func (s *Service) addAAAA() {
	if s.Setting(labels.AAAA) == "" && slices.ContainsFunc(s.Networks, func(n *Network) bool { return n.IPv6 }) {
		s.Labels[labels.AAAA] = "true"
	}
}

// Setting returns the value that the file gives one of Stellar's labels.
func (s *Service) Setting(key string) string {
	return cmp.Or(s.Config.Labels[key], s.Config.Annotations[key])
}

// Extend sets a label to a list: the file's own items, then more.
func (s *Service) Extend(key string, more []string) {
	if len(more) > 0 {
		s.Labels[key] = strings.Trim(cmp.Or(s.Labels[key], s.Setting(key))+","+strings.Join(more, ","), ",")
	}
}

// joinNetworks orders the networks as Docker does: the first has the default route, and the one
// with the highest priority has the service's mac_address.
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

// addLabelledNetworks keeps the networks that the file asks for with Stellar's own label.
func (s *Service) addLabelledNetworks() {
	for name := range strings.SplitSeq(s.Setting(labels.Network), ",") {
		if name = strings.TrimSpace(name); name == "" || name == "false" || name == "none" {
			continue
		}
		n := &Network{Key: name, External: true}
		if n.Name = name; name == "true" {
			n.Name = ipam.DefaultNetwork
		}
		s.Networks = append(s.Networks, n)
	}
}

// AddAliases translates the service's aliases in n.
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

// addLinks keeps the links that have an alias. The others name what resolves anyway.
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

// hideFromPeers takes the service's names and addresses from the container of `compose run`.
// It would otherwise get a share of the service's clients, or collide with its container.
func (s *Service) hideFromPeers() {
	for _, set := range []map[string]string{s.Config.Labels, s.Config.Annotations, maps.Clone(s.Labels)} {
		for key := range set {
			for _, plain := range []string{labels.Aliases, labels.IP, labels.MAC, labels.Hostname, labels.Ready} {
				if key == plain || strings.HasPrefix(key, plain+".") {
					s.Unset(key)
				}
			}
		}
	}
	name := strings.Trim(notInName.ReplaceAllString(strings.ToLower(s.Name), "-"), "-")
	s.Hostname = strings.TrimPrefix(name[:min(len(name), 59)]+"-run", "-") // a DNS label has 63 bytes
	s.Labels[labels.Service] = s.Hostname
}

// Unset removes a label. The file's own gets an empty value, for which containerd drops it.
func (s *Service) Unset(key string) {
	delete(s.Labels, key)
	if s.Config.Labels[key] != "" {
		s.Labels[key] = ""
	}
}

// checkLabels reports what the agent would reject, before a running container is replaced.
func (s *Service) checkLabels() {
	all := map[string]string{}
	for _, set := range []map[string]string{s.Config.Annotations, s.Config.Labels, s.Labels} {
		maps.Copy(all, set)
	}
	var wish labels.Wish
	for _, key := range slices.Sorted(maps.Keys(all)) {
		if !strings.HasPrefix(key, "stellar.io/") || all[key] == "" {
			continue
		}
		if rejected := wish.Set(key, all[key]); rejected != nil {
			s.Fail("%w", rejected)
		}
	}
	if n := strings.Count(all[labels.Network], ",") + 1; n > labels.MaxNetworks {
		s.Fail("too many networks: %d (maximum %d)", n, labels.MaxNetworks)
	}
}
