package labels

import (
	"net/netip"

	"stellar.io/stellar/events"
)

// What a user asked of nerdctl under --net none, which only keeps it.
const (
	nerdctlPrefix   = "nerdctl/"
	nerdctlNetworks = nerdctlPrefix + "networks"
	nerdctlIP       = nerdctlPrefix + "ip"
	nerdctlHostname = nerdctlPrefix + "hostname"
	nerdctlMAC      = nerdctlPrefix + "mac-address"
	nerdctlName     = nerdctlPrefix + "name"
)

// Name returns what nerdctl or Docker calls the container, "" if that is not known.
func Name(c *events.Container, t Trust) string {
	if c.Docker != nil {
		return c.Docker.Name
	}
	return OfUser(c, t, nerdctlName)
}

// addNerdctl fills in what our own keys leave open. Labels from the image and annotations,
// which copy them, do not count, nor do malformed values.
func (w *Wish) addNerdctl(c *events.Container, t Trust) {
	users := func(key string) string { return OfUser(c, t, key) }
	if users(nerdctlNetworks) != `["none"]` {
		return
	}
	if a, err := netip.ParseAddr(users(nerdctlIP)); err == nil && a.Is4() && !w.IP.IsValid() {
		w.IP = a
	}
	if mac, err := parseMAC(users(nerdctlMAC)); err == nil && w.MAC == nil {
		w.MAC = mac
	}
	for _, key := range []string{nerdctlName, nerdctlHostname} {
		if name := users(key); w.Hostname == "" && ValidName(name) {
			w.Hostname = name
		}
	}
}
