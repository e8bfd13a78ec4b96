package nerdctl

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/internal/engine/compose"
	"stellar.io/stellar/internal/enginestate/nerdctlstate"
)

// plan is a project translated for nerdctl.
type plan struct {
	*compose.Plan
	services map[string]*service
	volumes  map[string]compose.SourceConfig
	run      *oneOff           // nil unless the verb is run
	fixed    compose.Selection // the fixed ports and addresses of all services
}

// service extends compose.Service with the override settings that only nerdctl needs.
type service struct {
	*compose.Service
	ports      []string // the port mappings that nerdctl accepts; used if Mode is "none"
	unlabelled bool     // The mappings in ports did not fit into Stellar's label.
	ownerName  string   // the container whose network the service shares; may be outside the project
	noRestart  bool
	noStdin    bool // tty and stdin_open are turned off
}

func newPlan(p *compose.Project, run *oneOff) *plan {
	out := &plan{services: map[string]*service{}, volumes: p.Volumes, run: run}
	var shared *compose.OneOff
	if run != nil {
		shared = &run.OneOff
	}
	out.Plan = compose.NewPlan(p, shared, planNetwork, func(planned *compose.Service) {
		s := &service{Service: planned}
		out.services[s.Name] = s
		s.translate(p, run)
	})
	for _, name := range out.Services(nil, false) {
		out.findOwner(out.services[name])
	}
	out.fixed, _ = out.Select(out.Services(nil, false)) // Errors are reported later, for the selected services only.
	if run != nil {
		out.fixed = newPlan(p, nil).fixed // Include the ports and addresses that the one-off container omits.
	}
	return out
}

// avoidLabels returns labels that list the project's fixed addresses and ports. The agent avoids these values when it
// picks a dynamic address or port for s.
//
// Without the labels, s could take an address or port that another service needs later. Starting that other service
// first is not always possible, because it may depend on s or be started by a later command.
func (p *plan) avoidLabels(s *service) map[string]string {
	var addresses []string
	for _, n := range s.Networks {
		for _, addr := range p.fixed.Addresses[n.Name] {
			addresses = append(addresses, addr.String())
		}
	}
	var ports []publish.Port
	picked, _ := publish.Parse(cmp.Or(s.Labels[labels.Publish], s.Setting(labels.Publish))) // Select reports an invalid label.
	for _, port := range p.fixed.Ports {
		inRange := func(r publish.Port) bool {
			return r.Dynamic() && r.HostPort <= port.HostPort && port.HostPort <= r.Last
		}
		mayBePicked := slices.ContainsFunc(picked, inRange) || s.Setting(labels.PublishAll) == "true"
		if !port.Dynamic() && mayBePicked {
			ports = append(ports, port.Port)
		}
	}
	avoid := map[string]string{nerdctlstate.AvoidAddresses: strings.Join(addresses, ","), nerdctlstate.AvoidPorts: publish.Text(ports)}
	maps.DeleteFunc(avoid, func(key, value string) bool { return value == "" || len(key)+len(value) > maxLabel })
	return avoid
}

// findOwner finds the service whose network namespace s joins through `network_mode: container:NAME`, and stores it in
// s.Owner. It does nothing if the named container is outside the project.
//
// It also makes s depend on that service, because compose adds this dependency only for `network_mode:
// service:SERVICE`.
func (p *plan) findOwner(s *service) {
	owner := p.ServiceOf(s.ownerName)
	switch _, declared := s.Config.DependsOn[owner]; {
	case owner == "" || s.Owner != "":
	case slices.Contains(p.Services([]string{owner}, true), s.Name):
		s.Fail("network_mode %s needs the service %s, which depends on this one", s.Config.NetworkMode, owner)
	case declared:
		s.Owner = owner
	default:
		dependencies := map[string]compose.Dependency{owner: {Condition: compose.Started, Required: true, Restart: true}}
		maps.Copy(dependencies, s.Config.DependsOn)
		s.Owner, s.Config.DependsOn = owner, dependencies
	}
}

func (s *service) translate(p *compose.Project, run *oneOff) {
	s.shareNetwork(p)
	if s.Run == nil { // A one-off container takes its terminal settings from the command line.
		run = nil
		s.dropStdin()
	} else {
		s.noRestart = true
		delete(s.Labels, labels.SidecarRestart)
	}
	if !s.Join(s.addOptions) {
		return
	}
	if s.Setting(labels.Strict) == "" {
		s.Labels[labels.Strict] = "true"
	}
	if s.Mode == "none" {
		s.planPorts(run)
	}
}

// shareNetwork translates a network_mode that names a service or a container.
func (s *service) shareNetwork(p *compose.Project) {
	mode := s.Config.NetworkMode
	switch target := mode.Service(); {
	case target != "" && p.Services[target].NetworkMode == workload.ModeHost:
		s.Mode = "host"
		return
	case target != "": // nerdctl supports only container:NAME.
		s.Owner, s.ownerName = target, compose.ContainerName(p.Name, target, p.Services[target], 1)
		s.Mode = string(workload.SidecarOf(s.ownerName))
	case mode.Container() != "":
		s.ownerName = mode.Container()
	default:
		return
	}
	policy := cmp.Or(s.Config.Restart, "no")
	if deploy := s.Config.Deploy.RestartPolicy; deploy != nil {
		policy = map[string]string{"": "always", "any": "always", "on-failure": "on-failure", "none": "no"}[deploy.Condition]
	}
	s.noRestart = policy != "no"
	if s.noRestart {
		s.Labels[labels.SidecarRestart] = policy
	}
}

// dropStdin disables the service's tty and stdin_open options, because nerdctl cannot support them in the background.
// If only one option is set, nerdctl rejects the service. If both are set, even `up -d` requires a terminal and stays
// attached to the container, so the remaining containers do not start.
func (s *service) dropStdin() {
	var options []string
	if s.Config.TTY {
		options = append(options, "tty")
	}
	if s.Config.StdinOpen {
		options = append(options, "stdin_open")
	}
	s.noStdin = len(options) > 0
	if s.noStdin {
		s.Ignore("%s, which nerdctl does not support in the background: a program that waits for input, such as a shell, exits", strings.Join(options, " and "))
	}
}

// addOptions translates the service's options for network n, such as aliases and addresses, into labels.
func (s *service) addOptions(n *compose.Network, o compose.ServiceNetwork) {
	s.AddAliases(n, o)
	if o.IPv4Address != "" {
		s.Labels[labels.IP+"."+n.Name] = o.IPv4Address
		addr, err := netip.ParseAddr(o.IPv4Address)
		checkable := err == nil && !n.External && !n.Failed()
		if checkable && !n.Subnet.Contains(addr) {
			s.Fail("ipv4_address %s is outside the ipam subnets of network %s", addr, n.Key)
		}
	}
	if o.MACAddress != "" {
		s.Labels[labels.MAC+"."+n.Name] = o.MACAddress
	}
	if o.InterfaceName != "" && len(s.Networks) == 1 {
		s.Labels[labels.Ifname] = o.InterfaceName
	} else if o.InterfaceName != "" {
		s.Ignore("interface_name in %s, which is not its first network", n.Key)
	}
	if o.IPv6Address != "" {
		s.Ignore("ipv6_address in %s: %s; set ipv4_address for a static one", n.Key, derivedIPv6)
	}
	if len(o.LinkLocalIPs) > 0 {
		s.Ignore("link_local_ips in %s", n.Key)
	}
	if len(o.DriverOpts) > 0 {
		s.Ignore("driver_opts %s in %s", keys(o.DriverOpts), n.Key)
	}
	if o.UseServiceName != nil && !*o.UseServiceName {
		s.Ignore("use_service_name_alias in %s", n.Key)
	}
}

// Strict reports whether the service uses Stellar networks and must not run without them.
func (p *plan) Strict(service string) bool {
	s := p.services[service]
	return s != nil && len(s.Networks) > 0 && s.Setting(labels.Strict) != "false"
}
