package resolvconf

import (
	"context"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/miekg/dns"
)

// Lookup says how a container's resolver looks up the IPv4 addresses of one name.
type Lookup struct {
	InHosts []netip.Addr // the name's addresses in /etc/hosts; if there are any, the resolver sends no query
	Servers []netip.Addr
	Names   []string // the fully qualified names to ask for, in order
}

// LookupOf reads the hosts file and the resolv.conf of a container's process. It blocks until ctx ends at most.
func LookupOf(ctx context.Context, pid int, name string) (Lookup, error) {
	hostsText, err := readEtc(ctx, pid, hostsName)
	if err != nil {
		return Lookup{}, err
	}
	confText, err := readEtc(ctx, pid, resolvConfName)
	if err != nil {
		return Lookup{}, err
	}
	return parseLookup(hostsText, confText, name)
}

func parseLookup(hostsText, confText []byte, name string) (Lookup, error) {
	settings, err := parse(confText)
	config := dns.ClientConfig{Search: settings.Search, Ndots: 1}
	for _, option := range settings.Options {
		if ndots, err := strconv.Atoi(strings.TrimPrefix(option, "ndots:")); err == nil && isNdots(option) {
			config.Ndots = ndots
		}
	}
	lookup := Lookup{Servers: settings.Servers, Names: config.NameList(name)}
	for line := range strings.Lines(string(hostsText)) {
		entry, _, _ := strings.Cut(line, "#")
		fields := strings.Fields(entry)
		if len(fields) < 2 || !slices.ContainsFunc(fields[1:], func(host string) bool { return strings.EqualFold(host, name) }) {
			continue
		}
		if address, err := netip.ParseAddr(fields[0]); err == nil && address.Is4() {
			lookup.InHosts = append(lookup.InHosts, address)
		}
	}
	return lookup, err
}
