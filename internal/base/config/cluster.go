package config

import (
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"stellar.io/stellar/internal/base/hostport"
)

const (
	// NetworkAuto makes the founder choose a range that it does not use.
	NetworkAuto = "auto"
	// MaxListed is the maximum number of entries in Cluster.Join.
	MaxListed = 16
)

// Entries returns Join in the form HOST:PORT.
func (c Cluster) Entries() []string {
	entries := make([]string, len(c.Join))
	for i, text := range c.Join {
		entries[i], _ = parseEntry(text) // Validate reports the error.
	}
	return entries
}

// FounderEntry returns Founder in the form of Entries, or "" if there is no founder.
func (c Cluster) FounderEntry() string {
	entry, _ := parseEntry(c.Founder) // Validate reports the error.
	return entry
}

func parseEntry(text string) (string, error) {
	return hostport.Parse(strings.ToLower(strings.TrimSpace(text)), DefaultPort)
}

// NetworkPrefix returns Network, or the zero Prefix for NetworkAuto.
func (c Cluster) NetworkPrefix() netip.Prefix {
	prefix, _ := netip.ParsePrefix(c.Network) // Validate reports the error.
	return prefix
}

// validateList checks the keys from which a cluster forms.
func (c Config) validateList(bad func(key, format string, args ...any)) {
	list, entries := c.Cluster, c.Cluster.Entries()
	for i, text := range list.Join {
		if _, err := parseEntry(text); err != nil {
			bad("cluster.join", "%v", err)
		} else if slices.Contains(entries[:i], entries[i]) {
			bad("cluster.join", "%s is listed twice", entries[i])
		}
	}
	if list.Founder != "" && !slices.Contains(entries, list.FounderEntry()) {
		bad("cluster.founder", "%q is not one of the entries of cluster.join", list.Founder)
	}
	if !filepath.IsAbs(list.SecretFile) {
		bad("cluster.secret-file", "%q is not an absolute path", list.SecretFile)
	}
	prefix := list.NetworkPrefix()
	isRange := prefix.Addr().Is4() && prefix == prefix.Masked()
	if !isRange && !strings.EqualFold(list.Network, NetworkAuto) {
		bad("cluster.network", "%q is not auto, or an IPv4 range such as 10.64.0.0/12", list.Network)
	}
	switch {
	case len(entries) > MaxListed:
		bad("cluster.join", "the list has %d entries, and may have %d: list only the control nodes", len(entries), MaxListed)
	case len(entries) > 0 && c.Init:
		bad("cluster.join", "the list excludes the flag --init: set cluster.founder instead")
	case len(entries) > 0 && c.Role == RoleRouter:
		bad("cluster.join", "an infrastructure router joins only by a token: remove cluster.join from its configuration")
	}
}
