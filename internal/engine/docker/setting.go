package docker

import (
	"encoding/binary"
	"fmt"
	"maps"
	"math/bits"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go4.org/netipx"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/engine/compose"
)

// setting is a piece of a service's configuration that contains IPv4 addresses. Examples are an environment variable, a
// label and a command line.
type setting struct {
	name   string // such as "the variable TRUSTED_PROXIES of the service app"
	ranges []netipx.IPRange
	// container is the name of the container that has the setting. It is "" for a setting of the project's compose files.
	container string
}

// addressPattern matches an IPv4 address, optionally followed by "/NETMASK", "/LENGTH" or "-LAST_ADDRESS". It also
// accepts a JSON-escaped slash. The pattern is unanchored, so it finds the addresses in a list with any separator.
var addressPattern = regexp.MustCompile(`(\d+\.\d+\.\d+\.\d+)(?:\\?/(255\.\d+\.\d+\.\d+)|\\?/(\d{1,2})\b|-(\d+\.\d+\.\d+\.\d+))?`)

func rangesIn(text string) (ranges []netipx.IPRange) {
	for _, match := range addressPattern.FindAllStringSubmatch(text, -1) {
		addr, err := netip.ParseAddr(match[1])
		if err != nil {
			continue
		}
		length := addr.BitLen()
		if mask, err := netip.ParseAddr(match[2]); err == nil {
			length = bits.OnesCount32(binary.BigEndian.Uint32(mask.AsSlice()))
		}
		if n, err := strconv.Atoi(match[3]); err == nil {
			length = min(n, length)
		}
		r := netipx.RangeOfPrefix(netip.PrefixFrom(addr, length))
		if last, err := netip.ParseAddr(match[4]); err == nil {
			r = netipx.IPRangeFrom(r.From(), last)
		}
		ranges = append(ranges, r)
	}
	return ranges
}

// covers reports whether one of the setting's ranges contains the whole subnet. It returns false for an invalid subnet.
func (s setting) covers(subnet netip.Prefix) bool {
	return slices.ContainsFunc(s.ranges, func(r netipx.IPRange) bool { return isSubrange(netipx.RangeOfPrefix(subnet), r) })
}

// hasRangeWithin reports whether any of the setting's addresses or ranges lies entirely inside the subnet.
func (s setting) hasRangeWithin(subnet netip.Prefix) bool {
	return slices.ContainsFunc(s.ranges, func(r netipx.IPRange) bool { return isSubrange(r, netipx.RangeOfPrefix(subnet)) })
}

func isSubrange(inner, outer netipx.IPRange) bool {
	return outer.Contains(inner.From()) && outer.Contains(inner.To())
}

// appliesTo reports whether the addresses of the network n can matter to the setting. A container that the compose files
// do not describe has clients only in its own networks. However, it can use the gateway of any network to reach the host.
func (s setting) appliesTo(n api.DockerNetworkOutcome) bool {
	return s.container == "" || restartsContainer(n, s.container) || s.hasRangeWithin(n.FormerSubnet)
}

// misses reports whether the setting refers to a network's old addresses but does not cover its new addresses.
func (s setting) misses(n api.DockerNetworkOutcome) bool {
	if !s.appliesTo(n) || !n.OldRange.Addr().Is4() || s.covers(n.NewRange) {
		return false
	}
	if s.covers(n.OldRange) {
		return true
	}
	// The setting may still refer to part of OldRange, such as the gateway address. What that means depends on the
	// network:
	//   - For an existing network (FormerSubnet is valid), OldRange is its current subnet. The setting refers to this
	//     network, and will stop matching.
	//   - For a network that does not exist yet, OldRange is Docker's whole address pool. An address from the pool
	//     belongs to some other network, so the setting is not affected.
	return n.FormerSubnet.IsValid() && slices.ContainsFunc(s.ranges, netipx.RangeOfPrefix(n.OldRange).Overlaps)
}

// settingsOf returns the variables, labels and command that contain IPv4 addresses. owner is the service or container
// as it appears in messages, such as "service app".
func settingsOf(owner string, environment, labels map[string]string, command []string) (settings []setting) {
	add := func(name, value string) {
		if ranges := rangesIn(value); len(ranges) > 0 {
			settings = append(settings, setting{name: fmt.Sprintf("the %s of the %s", name, owner), ranges: ranges})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(environment)) {
		add("variable "+name, environment[name])
	}
	for _, name := range slices.Sorted(maps.Keys(labels)) {
		add("label "+name, labels[name])
	}
	add("command", strings.Join(command, " "))
	return settings
}

func settingsOfProject(p *compose.Project) (settings []setting) {
	for _, name := range slices.Sorted(maps.Keys(p.Services)) {
		s := p.Services[name]
		settings = append(settings, settingsOf("service "+name, s.Environment, s.Labels, s.Command)...)
		for _, key := range slices.Sorted(maps.Keys(s.Keys)) {
			isListed := key == "environment" || key == "labels" || key == "command"
			if ranges := rangesIn(fmt.Sprint(s.Keys[key])); len(ranges) > 0 && !isListed {
				settings = append(settings, setting{name: "the key " + key + " of the service " + name, ranges: ranges})
			}
		}
	}
	return settings
}

func settingsOfContainer(c container) []setting {
	environment := map[string]string{}
	for _, assignment := range c.Config.Env {
		name, value, _ := strings.Cut(assignment, "=")
		environment[name] = value
	}
	settings := settingsOf("container "+c.name(), environment, c.Config.Labels, c.Config.Cmd)
	for i := range settings {
		settings[i].container = c.name()
	}
	return settings
}
