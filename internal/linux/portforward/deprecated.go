package portforward

import (
	"slices"
	"strings"
)

// OtherBridges returns the result of Bridges without the names that start with prefix.
//
// Deprecated: Use Bridges. A prefix cannot tell managed bridges from other interfaces.
func (s Spec) OtherBridges(prefix string) []string {
	return slices.DeleteFunc(s.Bridges(), func(name string) bool { return strings.HasPrefix(name, prefix) })
}
