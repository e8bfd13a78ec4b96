package compose

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/ipam"
)

// service is what the override says about one service.
type service struct {
	name   string
	config serviceConfig

	mode       string     // its new network_mode; empty: unchanged
	networks   []*Network // Stellar's, in the order of the label
	labels     map[string]string
	hostname   string         // empty: unchanged
	owner      string         // the service whose network namespace it shares
	ports      []string       // what nerdctl accepts of its ports, if mode is none
	unlabelled bool           // the label lacks these ports, for want of room
	fixed      []publish.Port // all host ports that it needs
	mappings   []string       // all that it publishes
	noRestart  bool
	noStdin    bool // tty and stdin_open are turned off
	findings
}

// planService translates one service. run is nil unless the verb is `run`.
func planService(p *Project, name string, networks map[string]*Network, run *OneOff) *service {
	s := &service{name: name, config: p.Services[name], labels: map[string]string{}, findings: findings{subject: "service " + name}}
	if run != nil && run.Service != name {
		run = nil
	}
	s.shareNetwork(p)
	if run == nil { // the command line decides for a one-off container
		s.dropStdin()
	} else {
		s.noRestart = true
		delete(s.labels, labels.SidecarRestart)
	}
	if s.config.NetworkMode != "" || len(s.config.Networks) == 0 {
		return s
	}
	s.joinNetworks(networks, s.addOptions)
	if len(s.networks) == 0 {
		return s
	}
	if s.setting(labels.Strict) == "" {
		s.labels[labels.Strict] = "true"
	}
	if len(s.config.DNS) > 0 && s.setting(labels.DNS) == "" {
		// With nerdctl's --dns the container would not resolve the other services.
		s.labels[labels.DNS] = strings.Join(s.config.DNS, ",")
	}
	s.addAAAA()
	s.addLinks()
	if s.mode == "none" {
		s.planPorts(run)
	}
	if run != nil && !run.UseAliases {
		s.hideFromPeers()
	}
	s.checkLabels()
	return s
}

// shareNetwork translates a network_mode that names a service or a container.
func (s *service) shareNetwork(p *Project) {
	switch owner, ok := strings.CutPrefix(s.config.NetworkMode, "service:"); {
	case ok && p.Services[owner].NetworkMode == "host":
		s.mode = "host"
		return
	case ok: // nerdctl knows only the form with a container's name
		s.owner, s.mode = owner, "container:"+containerName(p.Name, owner, p.Services[owner], 1)
	case !strings.HasPrefix(s.config.NetworkMode, "container:"):
		return
	}
	policy := cmp.Or(s.config.Restart, "no")
	if deploy := s.config.Deploy.RestartPolicy; deploy != nil {
		policy = map[string]string{"": "always", "any": "always", "on-failure": "on-failure", "none": "no"}[deploy.Condition]
	}
	if s.noRestart = policy != "no"; s.noRestart {
		s.labels[labels.SidecarRestart] = policy
	}
}

// containerName returns the name that nerdctl gives a replica, counted from 1.
func containerName(project, service string, config serviceConfig, replica int) string {
	return cmp.Or(config.ContainerName, fmt.Sprintf("%s-%s-%d", project, service, replica))
}

// addAAAA translates enable_ipv6, also while IPv6 is off, so that the switch recreates no container.
func (s *service) addAAAA() {
	if s.setting(labels.AAAA) == "" && slices.ContainsFunc(s.networks, func(n *Network) bool { return n.IPv6 }) {
		s.labels[labels.AAAA] = "true"
	}
}

// dropStdin turns tty and stdin_open off. nerdctl refuses one without the other. With both, even
// `up -d` needs a terminal, and stays attached to the container instead of starting the next.
func (s *service) dropStdin() {
	var options []string
	if s.config.TTY {
		options = append(options, "tty")
	}
	if s.config.StdinOpen {
		options = append(options, "stdin_open")
	}
	if s.noStdin = len(options) > 0; s.noStdin {
		s.ignore("%s, which nerdctl does not support in the background: a program that waits for input, such as a shell, exits", strings.Join(options, " and "))
	}
}

// setting returns the value that the file gives one of Stellar's labels.
func (s *service) setting(key string) string {
	return cmp.Or(s.config.Labels[key], s.config.Annotations[key])
}

// extend sets a label to a list: the file's own items, then more.
func (s *service) extend(key string, more []string) {
	if len(more) > 0 {
		s.labels[key] = strings.Trim(cmp.Or(s.labels[key], s.setting(key))+","+strings.Join(more, ","), ",")
	}
}

// joinNetworks orders the networks as Docker does: the first has the default route, and the one
// with the highest priority has the service's mac_address.
func (s *service) joinNetworks(networks map[string]*Network, addOptions func(*Network, serviceNetwork)) {
	of := s.config.Networks
	order := slices.Sorted(maps.Keys(of))
	slices.SortStableFunc(order, func(a, b string) int { return cmp.Compare(of[b].Priority, of[a].Priority) })
	highest := order[0]
	slices.SortStableFunc(order, func(a, b string) int { return cmp.Compare(of[b].GatewayPriority, of[a].GatewayPriority) })
	s.mode = "none"
	for _, key := range order {
		n, options := networks[key], of[key]
		switch {
		case n == nil:
			s.fail("network %s is not defined", key)
		case n.mode != "" && n.mode != "bridge" && len(order) > 1:
			s.fail("network %s is nerdctl's %s, which excludes other networks", key, n.mode)
		case n.mode != "":
			s.mode = n.mode
		default:
			if key == highest {
				options.MACAddress = cmp.Or(options.MACAddress, s.config.MACAddress)
			}
			s.networks = append(s.networks, n)
			addOptions(n, options)
		}
	}
	s.addLabelledNetworks()
	var names []string
	for _, n := range s.networks {
		if !slices.Contains(names, n.Name) {
			names = append(names, n.Name)
		}
	}
	if len(names) > 0 {
		s.labels[labels.Network] = strings.Join(names, ",")
	}
}

// addLabelledNetworks keeps the networks that the file asks for with Stellar's own label.
func (s *service) addLabelledNetworks() {
	for name := range strings.SplitSeq(s.setting(labels.Network), ",") {
		if name = strings.TrimSpace(name); name == "" || name == "false" || name == "none" {
			continue
		}
		n := &Network{Key: name, External: true}
		if n.Name = name; name == "true" {
			n.Name = ipam.DefaultNetwork
		}
		s.networks = append(s.networks, n)
	}
}

// addAliases translates the service's aliases in n.
func (s *service) addAliases(n *Network, o serviceNetwork) {
	var aliases []string
	for _, alias := range o.Aliases {
		if labels.ValidName(alias) {
			aliases = append(aliases, alias)
		} else {
			s.ignore("the alias %q, which is not a host name", alias)
		}
	}
	s.extend(labels.Aliases+"."+n.Name, aliases)
}

// addOptions translates what the service says about its interface in n.
func (s *service) addOptions(n *Network, o serviceNetwork) {
	s.addAliases(n, o)
	if o.IPv4Address != "" {
		s.labels[labels.IP+"."+n.Name] = o.IPv4Address
		if addr, err := netip.ParseAddr(o.IPv4Address); err == nil && !n.External && len(n.errs) == 0 && !n.Subnet.Contains(addr) {
			s.fail("ipv4_address %s is outside the ipam subnets of network %s", addr, n.Key)
		}
	}
	if o.MACAddress != "" {
		s.labels[labels.MAC+"."+n.Name] = o.MACAddress
	}
	if o.InterfaceName != "" && len(s.networks) == 1 {
		s.labels[labels.Ifname] = o.InterfaceName
	} else if o.InterfaceName != "" {
		s.ignore("interface_name in %s, which is not its first network", n.Key)
	}
	if o.IPv6Address != "" {
		s.ignore("ipv6_address in %s: %s; set ipv4_address for a static one", n.Key, derivedIPv6)
	}
	if len(o.LinkLocalIPs) > 0 {
		s.ignore("link_local_ips in %s", n.Key)
	}
	if len(o.DriverOpts) > 0 {
		s.ignore("driver_opts %s in %s", keys(o.DriverOpts), n.Key)
	}
	if o.UseServiceName != nil && !*o.UseServiceName {
		s.ignore("use_service_name_alias in %s", n.Key)
	}
}

// addLinks keeps the links that have an alias. The others name what resolves anyway.
func (s *service) addLinks() {
	var links []string
	for _, link := range slices.Concat(s.config.Links, s.config.ExternalLinks) {
		switch name, alias, aliased := strings.Cut(link, ":"); {
		case !aliased || alias == name:
		case labels.ValidName(name) && labels.ValidName(alias):
			links = append(links, link)
		default:
			s.ignore("the link %q, which is not a pair of host names", link)
		}
	}
	s.extend(labels.Links, links)
}

// hideFromPeers takes the service's names and addresses from the container of `compose run`.
// It would otherwise get a share of the service's clients, or collide with its container.
func (s *service) hideFromPeers() {
	for _, set := range []map[string]string{s.config.Labels, s.config.Annotations, maps.Clone(s.labels)} {
		for key := range set {
			for _, plain := range []string{labels.Aliases, labels.IP, labels.MAC, labels.Hostname, labels.Ready} {
				if key == plain || strings.HasPrefix(key, plain+".") {
					s.unset(key)
				}
			}
		}
	}
	name := strings.Trim(notInName.ReplaceAllString(strings.ToLower(s.name), "-"), "-")
	s.hostname = strings.TrimPrefix(name[:min(len(name), 59)]+"-run", "-") // a DNS label has 63 bytes
	s.labels[labels.Service] = s.hostname
}

// unset removes a label. The file's own gets an empty value, for which containerd drops it.
func (s *service) unset(key string) {
	delete(s.labels, key)
	if s.config.Labels[key] != "" {
		s.labels[key] = ""
	}
}

// checkLabels reports what the agent would reject, before a running container is replaced.
func (s *service) checkLabels() {
	all := map[string]string{}
	for _, set := range []map[string]string{s.config.Annotations, s.config.Labels, s.labels} {
		maps.Copy(all, set)
	}
	var wish labels.Wish
	for _, key := range slices.Sorted(maps.Keys(all)) {
		if !strings.HasPrefix(key, "stellar.io/") || all[key] == "" {
			continue
		}
		if rejected := wish.Set(key, all[key]); rejected != nil {
			s.fail("%w", rejected)
		}
	}
	if n := strings.Count(all[labels.Network], ",") + 1; n > labels.MaxNetworks {
		s.fail("too many networks: %d (maximum %d)", n, labels.MaxNetworks)
	}
}
