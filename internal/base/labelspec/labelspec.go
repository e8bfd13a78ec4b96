// Package labelspec has the rules about Stellar's container labels that each reader of those labels needs. Package
// agent/labels parses the values. This package is pure.
package labelspec

import (
	"slices"
	"strings"
)

const domain = "stellar.io"

// The keys that are also read outside the agent and the command line.
const (
	Prefix  = domain + "/"
	Network = Prefix + "network"
	Strict  = Prefix + "strict"
	Service = Prefix + "service"
)

// Intended returns the key that the user probably meant: in lower case, without surrounding spaces, and with a slash in
// place of a dot after the domain. It returns "" for a key that does not look like Stellar's.
func Intended(key string) string {
	key = strings.TrimSpace(key)
	if len(key) < len(Prefix) || !strings.EqualFold(key[:len(domain)], domain) {
		return ""
	}
	if separator := key[len(domain)]; separator != '/' && separator != '.' {
		return ""
	}
	return Prefix + strings.ToLower(key[len(Prefix):])
}

// Resembles reports whether a key looks like Stellar's. Such a label is obeyed or rejected, and never dropped.
func Resembles(key string) bool { return Intended(key) != "" }

// Declines reports whether a value of the label Network keeps a container out of all networks. The words no, off and 0 do
// so only if none of the given networks has that name. Letter case and surrounding spaces do not matter.
func Declines(value string, networks []string) bool {
	switch word := strings.ToLower(strings.TrimSpace(value)); word {
	case "false", "none":
		return true
	case "no", "off", "0":
		return !slices.Contains(networks, word)
	}
	return false
}

// AlwaysDeclines reports whether Declines holds whichever networks exist.
func AlwaysDeclines(value string) bool { return Declines(value, []string{"no", "off"}) }
