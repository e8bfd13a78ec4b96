package labels

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"

	"stellar.io/stellar/internal/base/ident"
	"stellar.io/stellar/internal/base/namedport"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/ipam"
)

const (
	// maxValue is the default limit for the length of a label's value, in bytes. It is far below containerd's limit
	// (4,096 bytes for key and value together), because most of Stellar's labels hold only a name, an address or a
	// number.
	maxValue = 256
	// maxPublish is the maximum length of a list of ports or links, in bytes. containerd has a similar limit for
	// labels. Stellar needs its own check because the list can also come from an annotation, where containerd's limit
	// does not apply.
	maxPublish = 4096
	// MinMTU is the datagram size that every IPv4 host must accept (RFC 791). MaxMTU is the limit of a veth device.
	MinMTU, MaxMTU = 576, 65535
)

var (
	networkName = regexp.MustCompile(`^[a-z][a-z0-9-]{0,31}$`)
	ifaceName   = regexp.MustCompile(`^[a-zA-Z][a-zA-Z0-9_.-]{0,14}$`)
)

// Set parses the value of one label and stores it in w.
func (w *Wish) Set(key, value string) *RejectError {
	if plain, network, ok := cutNetwork(key); ok {
		return w.setOption(plain, network, value)
	}
	return w.setAs(key, key, value)
}

// setAs parses the value of the label plain. A rejection names the label as key, which may end with a network's name.
func (w *Wish) setAs(plain, key, value string) *RejectError {
	most := maxValue
	switch plain {
	case Network:
		most = maxNetworkList
	case Publish, Links:
		most = maxPublish
	case Aliases, Ports:
		most = ipam.MaxNameList
	}
	if len(value) > most {
		return Reject("label", "%s is longer than %d bytes", key, most)
	}
	var err error
	ok, want := true, ""
	switch plain {
	case Network:
	case IP:
		w.IP, err = netip.ParseAddr(value)
		ok, want = err == nil && w.IP.Is4(), "an IPv4 address"
	case MAC:
		if w.MAC, err = parseMAC(value); err != nil {
			ok, want = false, err.Error()
		}
	case Hostname:
		w.Hostname = value
		ok, want = ValidName(value), "a host name (RFC 1123)"
	case Ifname:
		w.Ifname = value
		ok, want = validIfname(value), "an interface name of at most 15 characters"
	case MTU:
		w.MTU, ok = parseMTU(value)
		want = fmt.Sprintf("a number from %d to %d", MinMTU, MaxMTU)
	case Strict:
		w.Strict = value == "true"
		ok, want = w.Strict || value == "false", "true or false"
	case Service:
		w.Service = value
		ok, want = ValidName(value), "a host name (RFC 1123)"
	case Aliases:
		return w.setAliases(key, value)
	case Links:
		return w.setLinks(value)
	case Ready:
		return w.setReady(value)
	case Ports:
		if w.NamedPorts, err = namedport.Parse(value); err != nil {
			return Reject("label", "%s: %v", key, err)
		}
	case Publish:
		if w.Publish, err = publish.Parse(value); err != nil {
			return Reject("label", "%s: %v", key, err)
		}
	case PublishAll:
		w.PublishAll = value == "true"
		ok, want = w.PublishAll || value == "false", "true or false"
	case AAAA:
		w.AAAA = value == "true"
		ok, want = w.AAAA || value == "false", "true or false"
	case DNS:
		return w.setDNS(value)
	default:
		return unknownKey(key)
	}
	if !ok {
		return Reject("label", "%s=%q is not %s", key, Printable(value), want)
	}
	return nil
}

func parseMAC(s string) (net.HardwareAddr, error) {
	mac, err := net.ParseMAC(s)
	if err != nil || len(mac) != 6 {
		return nil, errors.New("a MAC address of six bytes")
	}
	if mac[0]&1 != 0 {
		return nil, errors.New("a unicast MAC address")
	}
	if slices.Max(mac) == 0 {
		return nil, errors.New("a MAC address other than zero")
	}
	return mac, nil
}

// ValidHostname reports whether s is a host name (RFC 1123).
func ValidHostname(s string) bool { return ident.Hostname(s) }

func validIfname(name string) bool {
	reserved := name == "lo" || name == "all" || name == "default"
	return ifaceName.MatchString(name) && !reserved
}

func parseMTU(value string) (mtu int, ok bool) {
	mtu, err := strconv.Atoi(value)
	canonical := err == nil && strconv.Itoa(mtu) == value
	return mtu, canonical && mtu >= MinMTU && mtu <= MaxMTU
}
