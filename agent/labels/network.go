package labels

import (
	"cmp"
	"fmt"
	"strings"
)

// ask makes a request the source of the network. The network is the one that the request names,
// else the one that a label names.
func (s settings) ask(source, network string) error {
	named := s[Network].value
	if named == "true" || !s.wantNetwork() {
		named = ""
	}
	if named != "" && network != "" && named != network {
		return Reject("network", "two networks are asked for: %s by label, %s by %s", Printable(named), network, source)
	}
	s[Network] = setting{cmp.Or(network, named, "true"), source}
	return nil
}

// maxNamed is the most networks that a refusal lists.
const maxNamed = 10

// NoNetwork says that a network is not among those that there are.
func NoNetwork(name string, networks []string) *RejectError {
	there := fmt.Sprintf("there is one, %q", networks[0])
	if len(networks) > maxNamed {
		there = "`stellar network ls` shows them"
	} else if len(networks) > 1 {
		there = "there are " + strings.Join(networks, ", ")
	}
	return Reject("network", "network %q does not exist (%s)", name, there)
}
