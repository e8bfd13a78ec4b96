package hostport

import (
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
)

const maxInterface = 15 // the maximum length of an interface's name

// interfaceName allows a dot only before a VLAN's number, so that a DNS name is not accepted as an interface.
var interfaceName = regexp.MustCompile(`^[A-Za-z][\w-]*(\.\d+)*$`)

// Local names an address of this host, with a port. It holds the address itself, or a pattern that fits many hosts: an
// interface's name or a range. The zero value names nothing.
type Local struct {
	// Addr is the address itself. For a pattern, it is zero until hostaddr.Resolve has found an address.
	Addr      netip.Addr
	Interface string
	Range     netip.Prefix
	Port      uint16 // 0: the setting's default
}

// At returns the Local for a literal address.
func At(at netip.AddrPort) Local { return Local{Addr: at.Addr(), Port: at.Port()} }

// ParseLocal reads IP:PORT, INTERFACE[:PORT] or RANGE[:PORT]. An IPv6 range needs brackets before a port.
func ParseLocal(text string) (Local, error) {
	if at, err := netip.ParseAddrPort(text); err == nil {
		return At(at), nil
	}
	var l Local
	host, portText, err := net.SplitHostPort(text)
	if err != nil {
		host = strings.TrimSuffix(strings.TrimPrefix(text, "["), "]")
	} else if l.Port, err = parsePort(text, portText); err != nil {
		return Local{}, err
	}
	if prefix, err := netip.ParsePrefix(host); err == nil {
		l.Range = prefix.Masked()
		return l, nil
	}
	isOtherWord := strings.EqualFold(host, "localhost") || host == "off"
	if isOtherWord || len(host) > maxInterface || !interfaceName.MatchString(host) {
		return Local{}, fmt.Errorf("%q is not IP:PORT, an interface's name such as eth1, or a range such as 192.168.1.0/24", text)
	}
	l.Interface = host
	return l, nil
}

// IsPattern reports whether l holds an interface's name or a range.
func (l Local) IsPattern() bool { return l.Interface != "" || l.Range.IsValid() }

// String returns what ParseLocal reads, or "" for the zero value. A pattern stays a pattern after it was resolved.
func (l Local) String() string {
	host := l.Interface
	switch {
	case l.Range.IsValid():
		host = l.Range.String()
	case host == "" && l.Addr.IsValid():
		return netip.AddrPortFrom(l.Addr, l.Port).String()
	}
	if l.Port == 0 {
		return host
	}
	return net.JoinHostPort(host, strconv.Itoa(int(l.Port)))
}

// MarshalText writes what UnmarshalText reads.
func (l Local) MarshalText() ([]byte, error) { return []byte(l.String()), nil }

// UnmarshalText is ParseLocal, except that an empty text gives the zero value.
func (l *Local) UnmarshalText(text []byte) (err error) {
	*l = Local{}
	if len(text) > 0 {
		*l, err = ParseLocal(string(text))
	}
	return err
}
