package cause

import "strings"

// These texts begin the notes about the standing limits of `stellar check`. A healthy cluster has such notes too, and
// the user has nothing to fix.
const (
	LimitComposeFiles = "the compose files on "
	LimitIPv6Uplink   = "IPv6 beyond the cluster: "
)

// IsStandingLimit reports whether a note of `stellar check` describes a standing limit, as opposed to a failed
// inspection. The note may begin with the name of another node.
func IsStandingLimit(note string) bool {
	_, withoutNode, _ := strings.Cut(note, ": ")
	for _, prefix := range []string{LimitComposeFiles, LimitIPv6Uplink} {
		if strings.HasPrefix(note, prefix) || strings.HasPrefix(withoutNode, prefix) {
			return true
		}
	}
	return false
}
