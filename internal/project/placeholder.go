package project

import "strings"

// IsPlaceholder reports whether Stellar has made up a project's name, as it does for the owner of a connected Docker
// network that no compose file declares. Compose allows no leading underscore. Only JSON shows such a name.
func IsPlaceholder(name string) bool { return strings.HasPrefix(name, "_") }

// Shown returns a project's name as users see it, which is "" for a placeholder.
func Shown(name string) string {
	if IsPlaceholder(name) {
		return ""
	}
	return name
}

// DescribeOwner names the project that owns a network in a message, as in "belongs to project shop".
func DescribeOwner(name string) string {
	if IsPlaceholder(name) {
		return "a connected Docker network"
	}
	return "project " + name
}

// PlaceholderFor returns the name of the project that owns a Docker network which no compose file declares.
func PlaceholderFor(network string) string { return "_" + network }
