package agent

import (
	"cmp"
	"encoding/json"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/engine/docker/dockerstate"
	"stellar.io/stellar/internal/engine/nerdctl/nerdctlstate"
)

// choice is what a container's record says about its resolv.conf and hosts.
type choice struct {
	// OwnResolver: the user chose name servers.
	OwnResolver bool
	// Search and Options are the user's additions to resolv.conf. NoHostSearch: --dns-search=.
	Search, Options []string
	NoHostSearch    bool
	// UnrecordedDNS: only the client's resolv.conf shows what the user chose.
	UnrecordedDNS bool
	ExtraHosts    []HostEntry // --add-host
	// ClientResolvConf and ClientHosts: the client mounts a file of its own there, which nobody
	// asked for.
	ClientResolvConf, ClientHosts bool
	// UserRoot: the root is a user's folder.
	UserRoot bool
	// Docker is nil for a container of another client.
	Docker *dockerstate.Container
	// Stray is set for a stray copy of a compose service, to which no name may lead.
	Stray bool

	cniNetworks []string // nerdctl's CNI networks
	networkOf   string   // the id of --network container:ID
	declined    bool     // stellar.io/dns=false, which needs no stellar.io/network with networkOf
}

// HostEntry is one name of a hosts file.
type HostEntry struct {
	Addr netip.Addr
	Name string
}

// chosen reads what a container's record says about its resolv.conf and hosts.
func chosen(c *events.Container) choice {
	if c.Docker != nil {
		return chosenInDocker(c)
	}
	// nerdctl overwrites these labels of an image, so one that is not known to be the image's
	// counts even when the image is gone. A malformed one leaves its value zero.
	label := func(key string) string { return labels.OfUser(c, labels.Trust{Prior: true}, key) }
	decode := func(key string, v any) bool { return json.Unmarshal([]byte(label(key)), v) == nil }

	ch := choice{UserRoot: c.UserRoot, declined: label(labels.DNS) == "false"}
	owner := c.ID
	var networks []string
	decode(nerdctlstate.Networks, &networks)
	for _, n := range networks {
		if id, ok := strings.CutPrefix(n, "container:"); ok && c.NetNS == events.NetNSPath {
			ch.networkOf, owner = id, id
		} else if n != "none" && n != "host" && !strings.Contains(n, ":") {
			ch.cniNetworks = append(ch.cniNetworks, n)
		}
	}
	in := func(source, dir, file string) bool {
		return strings.HasSuffix(source, "/"+dir+"/"+c.Namespace+"/"+owner+"/"+file)
	}
	ch.ClientResolvConf, ch.ClientHosts = in(c.ResolvConf, "containers", "resolv.conf"), in(c.Hosts, "etchosts", "hosts")

	var dns struct{ DNSServers, DNSResolvConfOptions, DNSSearchDomains []string }
	if c.ResolvConf != "" {
		ch.UnrecordedDNS = !decode(nerdctlstate.DNS, &dns) && ch.ClientResolvConf
	}
	ch.OwnResolver = len(dns.DNSServers) > 0
	var extra []string
	decode(nerdctlstate.ExtraHosts, &extra)
	ch.addFlags(dns.DNSSearchDomains, dns.DNSResolvConfOptions, extra)
	return ch
}

// chosenInDocker is chosen for a container of Docker. Beside a network of Docker's the hosts file
// stays Docker's, which adds lines to it after the task's creation.
func chosenInDocker(c *events.Container) choice {
	d := c.Docker
	ch := choice{
		Docker: d, UserRoot: c.UserRoot, OwnResolver: d.OwnServers || len(d.Servers) > 0, networkOf: d.NetworkOf,
		declined:         cmp.Or(labels.OfUser(c, labels.Trust{Prior: true}, labels.DNS), c.Annotations[labels.DNS]) == "false",
		ClientResolvConf: d.ResolvConf, ClientHosts: d.Hosts && !d.Networked && d.NetworkOf == "",
	}
	ch.addFlags(d.Search, d.Options, d.ExtraHosts)
	return ch
}

// addFlags takes the values of --dns-search, --dns-option and --add-host.
func (ch *choice) addFlags(search, options, extraHosts []string) {
	ch.NoHostSearch = slices.Contains(search, ".")
	for _, domain := range search {
		if domain != "." {
			ch.Search = append(ch.Search, strings.Fields(domain)...)
		}
	}
	for _, option := range options {
		ch.Options = append(ch.Options, strings.Fields(option)...)
	}
	for _, entry := range extraHosts {
		name, text, _ := strings.Cut(entry, ":")
		if addr, err := netip.ParseAddr(text); err == nil && ch.ClientHosts {
			ch.ExtraHosts = append(ch.ExtraHosts, HostEntry{addr, name})
		}
	}
}

// dockerPeers returns the names that Docker's embedded resolver has for the container.
func (ch *choice) dockerPeers() []string {
	if ch.Docker == nil {
		return nil
	}
	return ch.Docker.PeerNames
}
