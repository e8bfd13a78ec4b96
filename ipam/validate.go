package ipam

import (
	"cmp"
	"fmt"
)

// Limits of the texts that enter the state, in bytes.
const (
	maxID        = 32  // of a cluster, a node or a token
	maxNamespace = 76  // containerd's limit for identifiers
	maxOwnerID   = 128 // containerd allows 76; CNI sets no limit
	maxInterface = 15  // Linux: IFNAMSIZ without the final zero
	maxHostname  = 253 // DNS
	maxName      = 64  // Linux: HOST_NAME_MAX
	maxText      = 255 // addresses, versions, reasons
)

// validate tells whether o may hold an address.
func (o Owner) validate() error {
	if o.Kind < OwnerContainer || o.Kind > OwnerClient {
		return fmt.Errorf("%w: owner has no kind", ErrInvalid)
	}
	return asInvalid(cmp.Or(
		checkWord("container id", o.ID, maxOwnerID),
		checkOptionalWord("containerd namespace", o.Namespace, maxNamespace),
		checkWord("interface name", o.Interface, maxInterface),
	))
}

// checkWord returns an error unless s is a plainText that is not empty. what is the name of the field, for the message.
func checkWord(what, s string, limit int) error {
	if s == "" {
		return fmt.Errorf("%s is empty", what)
	}
	return checkOptionalWord(what, s, limit)
}

// checkOptionalWord is like checkWord, but accepts the empty string.
func checkOptionalWord(what, s string, limit int) error {
	if !plainText(s, limit) {
		return fmt.Errorf("%s %.64q: use only visible ASCII characters, without spaces, and at most %d", what, s, limit)
	}
	return nil
}

// checkLine returns an error unless s is a plainLine.
func checkLine(what, s string, limit int) error {
	if !plainLine(s, limit) {
		return fmt.Errorf("%s %.64q: use only printable ASCII characters, and at most %d", what, s, limit)
	}
	return nil
}

// checkName returns an error unless s is a validNodeName.
func checkName(what, s string) error {
	if !validNodeName(s) {
		return fmt.Errorf("%s %.64q: use letters, digits, '.', '-' and '_' of ASCII, at most %d, and start with a letter or digit", what, s, maxName)
	}
	return nil
}

// plainText reports whether s has at most limit bytes, all of them visible ASCII.
func plainText(s string, limit int) bool {
	if len(s) > limit {
		return false
	}
	for i := range len(s) {
		if s[i] <= ' ' || s[i] > '~' {
			return false
		}
	}
	return true
}

// plainLine is plainText with spaces allowed.
func plainLine(s string, limit int) bool {
	if len(s) > limit {
		return false
	}
	for i := range len(s) {
		if s[i] < ' ' || s[i] > '~' {
			return false
		}
	}
	return true
}

// validNodeName reports whether s is a host name as Linux allows them: letters,
// digits, '.', '-' and '_', the first one a letter or digit.
func validNodeName(s string) bool {
	if s == "" || len(s) > maxName {
		return false
	}
	for i := range len(s) {
		c := s[i]
		letter := c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9'
		if !letter && (i == 0 || c != '.' && c != '-' && c != '_') {
			return false
		}
	}
	return true
}

// known reports whether m is a mode of this version.
func (m Mode) known() bool { return m == ModeBridge || m == ModeRouted }

// known reports whether r is a role of this version.
func (r Role) known() bool { return r == RoleServer || r == RoleNode }
