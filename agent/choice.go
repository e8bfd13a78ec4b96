package agent

import (
	"cmp"
	"encoding/json"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/enginestate/nerdctlstate"
)

// choice holds the settings of a container that affect its resolv.conf and hosts files.
type choice struct {
	// OwnResolver is true if the user chose the container's name servers.
	OwnResolver bool
	// Search and Options are the user's additions to resolv.conf. NoHostSearch is true if the user disabled the host's
	// search domains with `--dns-search=.`.
	Search, Options []string
	NoHostSearch    bool
	// UnrecordedDNS is true if no label records the user's DNS flags. They must then be read from the resolv.conf that
	// nerdctl generated.
	UnrecordedDNS bool
	ExtraHosts    []HostEntry // the values of --add-host
	// ClientResolvConf and ClientHosts are true if nerdctl or Docker generated the mounted file, and false if the user
	// mounted it.
	ClientResolvConf, ClientHosts bool
	// UserRoot is true if the container's root file system is a directory that the user supplied.
	UserRoot bool
	// Docker is nil unless Docker created the container.
	Docker *dockerstate.Container
	// Stray is true if the container is a copy of a compose service that belongs on another node. No DNS name may
	// resolve to such a copy.
	Stray bool

	cniNetworks []string // nerdctl's CNI networks
	networkOf   string   // the ID given to --network container:ID
	// declined is true if the container has stellar.io/dns=false. On a sidecar, that label works even without
	// stellar.io/network.
	declined bool
}

// HostEntry maps one name to an address in a hosts file.
type HostEntry struct {
	Addr netip.Addr
	Name string
}

// chosen returns the settings that the user has chosen for a container's resolv.conf and hosts, such as --dns and
// --add-host. It reads them from nerdctl's labels or from Docker's metadata.
func chosen(c *events.Container) choice {
	if c.Docker != nil {
		return dockerChoice(c)
	}
	// nerdctl overwrites any value that an image has for these labels, so they can be trusted even if the image has
	// been removed. A malformed label is ignored.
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

// dockerChoice returns the settings that affect a Docker container's resolv.conf and hosts files.
//
// If the container is on a Docker network, Docker appends to the hosts file after it has created the task. dockerChoice
// leaves ClientHosts false in that case, so that the agent does not replace the file.
func dockerChoice(c *events.Container) choice {
	d := c.Docker
	ch := choice{
		Docker: d, UserRoot: c.UserRoot, OwnResolver: len(d.Servers) > 0, networkOf: d.NetworkOf,
		declined:         cmp.Or(labels.OfUser(c, labels.Trust{Prior: true}, labels.DNS), c.Annotations[labels.DNS]) == "false",
		ClientResolvConf: d.ResolvConf, ClientHosts: d.Hosts && !d.Networked && d.NetworkOf == "",
	}
	ch.addFlags(d.Search, d.Options, d.ExtraHosts)
	return ch
}

// addFlags stores the values of --dns-search, --dns-option and --add-host.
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

// dockerPeers returns the names that the container can resolve through Docker's embedded resolver.
func (ch *choice) dockerPeers() []string {
	if ch.Docker == nil {
		return nil
	}
	return ch.Docker.PeerNames
}
