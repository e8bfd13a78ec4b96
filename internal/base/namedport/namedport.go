// Package namedport parses the label stellar.io/ports, which names a container's ports for SRV records. It is pure.
package namedport

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// The protocols of a port.
const (
	TCP = "tcp"
	UDP = "udp"
)

// maxName leaves room for the underscore in a DNS label of 63 bytes. RFC 6335 allows only 15 bytes, but etcd and
// other programs ask for longer names.
const maxName = 62

var validName = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]*[a-z0-9])?$`)

// List is a sorted list of named ports in canonical form, such as "dns:53/udp,etcd-client:2379". The form is a string,
// so that the replicated state and the DNS zone can store and compare a list without parsing it.
type List string

// Parse reads a comma-separated list of NAME:PORT, NAME:PORT/tcp and NAME:PORT/udp. It ignores case, spaces around an
// item, empty items and repeated items. The result is never longer than text.
func Parse(text string) (List, error) {
	type key struct{ name, protocol string }
	numbers := map[key]uint16{}
	var items []string
	for item := range strings.SplitSeq(text, ",") {
		item = strings.TrimSpace(item)
		if item == "" {
			continue
		}
		p, err := parsePort(item)
		if err != nil {
			return "", err
		}
		k := key{p.name, p.protocol}
		if other, seen := numbers[k]; seen && other != p.number {
			return "", fmt.Errorf("the name %q has two ports, %d and %d; give each port its own name", p.name, other, p.number)
		}
		numbers[k] = p.number
		items = append(items, p.String())
	}
	slices.Sort(items)
	return List(strings.Join(slices.Compact(items), ",")), nil
}

// Lookup returns the port with the given lower-case name and protocol, or 0 if the list has no such port.
func (l List) Lookup(name, protocol string) uint16 {
	for item := range strings.SplitSeq(string(l), ",") {
		if p := split(item); p.name == name && p.protocol == protocol {
			return p.number
		}
	}
	return 0
}

// port is one item of a List.
type port struct {
	name     string
	number   uint16
	protocol string
}

func (p port) String() string {
	if p.protocol == TCP {
		return fmt.Sprintf("%s:%d", p.name, p.number)
	}
	return fmt.Sprintf("%s:%d/%s", p.name, p.number, p.protocol)
}

// split separates the fields of an item without validating them. The number is 0 unless it is a valid port.
func split(item string) port {
	name, rest, _ := strings.Cut(item, ":")
	digits, protocol, hasProtocol := strings.Cut(rest, "/")
	if !hasProtocol {
		protocol = TCP
	}
	number, err := strconv.ParseUint(digits, 10, 16)
	if err != nil {
		number = 0
	}
	return port{name: name, number: uint16(number), protocol: protocol}
}

func parsePort(item string) (port, error) {
	p := split(strings.ToLower(item))
	switch {
	case !strings.Contains(item, ":"):
		return port{}, fmt.Errorf("%.80q is not NAME:PORT or NAME:PORT/udp", item)
	case strings.Trim(p.name, "0123456789") == "":
		return port{}, fmt.Errorf("%.80q needs a name with a letter before the colon, as in \"web:8080\"", item)
	case strings.HasPrefix(p.name, "_"):
		return port{}, fmt.Errorf("%.80q: write the name without the underscore", item)
	case len(p.name) > maxName || !validName.MatchString(p.name):
		return port{}, fmt.Errorf("%.80q: a name consists of at most %d letters, digits and inner hyphens", item, maxName)
	case p.number == 0:
		return port{}, fmt.Errorf("%.80q: the port is not a number from 1 to 65535", item)
	case p.protocol != TCP && p.protocol != UDP:
		return port{}, fmt.Errorf("%.80q: the protocol is not tcp or udp", item)
	}
	return p, nil
}
