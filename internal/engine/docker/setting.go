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
	wanted := netipx.RangeOfPrefix(subnet)
	return slices.ContainsFunc(s.ranges, func(r netipx.IPRange) bool { return r.Contains(wanted.From()) && r.Contains(wanted.To()) })
}

// misses reports whether the setting covers a network's Docker addresses, but not its Stellar addresses.
func (s setting) misses(n api.DockerNetworkOutcome) bool {
	return s.covers(n.OldRange) && !s.covers(n.NewRange)
}

// settingsOf returns the variables, labels and command that contain IPv4 addresses. owner is the service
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
