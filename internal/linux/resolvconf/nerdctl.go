package resolvconf

import (
	"net/netip"
	"path/filepath"
	"slices"
)

// NerdctlDefaults returns the resolv.conf settings that nerdctl uses when no DNS flags are given. These are the host's
// settings, read below root, without loopback servers. If no server remains, nerdctl uses Google's servers.
func NerdctlDefaults(root string) Settings {
	host, _ := Read(filepath.Join(root, "etc/resolv.conf")) // nerdctl treats a missing file as empty
	if slices.Equal(host.Servers, []netip.Addr{netip.MustParseAddr("127.0.0.53")}) {
		host, _ = Read(filepath.Join(root, "run/systemd/resolve/resolv.conf"))
	}
	host.Servers = slices.DeleteFunc(host.Servers, netip.Addr.IsLoopback)
	if len(host.Servers) == 0 {
		host.Servers = []netip.Addr{
			netip.MustParseAddr("8.8.8.8"), netip.MustParseAddr("8.8.4.4"),
			netip.MustParseAddr("2001:4860:4860::8888"), netip.MustParseAddr("2001:4860:4860::8844"),
		}
	}
	return host
}

// mergeChoices adds the search domains and options from the container engine's resolv.conf to c, if they differ from
// c.ClientDefaults. It returns false if the user has chosen other name servers.
func (c *Container) mergeChoices(text []byte) bool {
	file, err := parse(text)
	defaults := c.ClientDefaults
	ipv4 := slices.DeleteFunc(slices.Clone(defaults.Servers), netip.Addr.Is6) // In a CNI network, nerdctl omits IPv6 servers.
	if err != nil || !slices.Equal(file.Servers, defaults.Servers) && !slices.Equal(file.Servers, ipv4) {
		return false
	}
	if !slices.Equal(file.Search, defaults.Search) {
		c.Search = slices.Concat(c.Search, file.Search)
	}
	if !slices.Equal(file.Options, defaults.Options) {
		c.Options = slices.Concat(c.Options, file.Options)
	}
	return true
}
