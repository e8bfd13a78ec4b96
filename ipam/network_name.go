package ipam

import (
	"fmt"
	"strings"
)

// maxNetworkName bounds the name of a network, in bytes.
const maxNetworkName = 32

// validNetworkName reports whether s matches [a-z][a-z0-9-]{0,31}.
func validNetworkName(s string) bool {
	if len(s) == 0 || len(s) > maxNetworkName {
		return false
	}
	if s[0] < 'a' || s[0] > 'z' {
		return false
	}
	for i := range len(s) {
		c := s[i]
		isLetter := 'a' <= c && c <= 'z'
		isDigit := '0' <= c && c <= '9'
		if !isLetter && !isDigit && c != '-' {
			return false
		}
	}
	return true
}

func checkNetworkName(name string) error {
	if !validNetworkName(name) {
		return asInvalid(malformedNetworkName(name))
	}
	return nil
}

// malformedNetworkName returns the refusal of a name that is not a validNetworkName.
func malformedNetworkName(name string) error {
	return fmt.Errorf("network name %q: use at most %d lower-case letters, digits and dashes, starting with a letter", name, maxNetworkName)
}

// ReservedNetworkName returns the reason why a name is reserved, or "" if a new network may use it. The comparison
// ignores case. Networks that earlier versions created with a reserved name remain valid.
func ReservedNetworkName(name string) (reason string) {
	switch strings.ToLower(name) {
	case "node":
		return "DNS names of nodes are under node.stellar.internal"
	case "true", "false":
		return "true and false switch the label stellar.io/network on and off"
	case "none", "host":
		return "none and host are network modes of --net"
	}
	return ""
}

// CheckNewNetworkName returns ErrInvalid for a name that is too long, reserved or malformed.
func CheckNewNetworkName(name string) error {
	if err := checkNetworkSize(name); err != nil {
		return err
	}
	if reason := ReservedNetworkName(name); reason != "" {
		return fmt.Errorf("%w: network name %q is reserved: %s", ErrInvalid, name, reason)
	}
	return checkNetworkName(name)
}
