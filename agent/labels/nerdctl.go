package labels

import (
	"net/netip"

	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/engine/nerdctl/nerdctlstate"
)

// Name returns the container's name in nerdctl or Docker, or "" if the name is unknown.
func Name(c *events.Container, t Trust) string {
	if c.Docker != nil {
		return c.Docker.Name
	}
	return OfUser(c, t, nerdctlstate.Name)
}

// addNerdctl takes the IP address, MAC address and host name from nerdctl's labels, unless Stellar's labels have set
// them. It ignores annotations, malformed values and labels that come from the image.
func (w *Wish) addNerdctl(c *events.Container, t Trust) {
	users := func(key string) string { return OfUser(c, t, key) }
	if users(nerdctlstate.Networks) != nerdctlstate.NoNetwork {
		return
	}
	if a, err := netip.ParseAddr(users(nerdctlstate.IP)); err == nil && a.Is4() && !w.IP.IsValid() {
		w.IP = a
	}
	if mac, err := parseMAC(users(nerdctlstate.MAC)); err == nil && w.MAC == nil {
		w.MAC = mac
	}
	for _, key := range []string{nerdctlstate.Name, nerdctlstate.Hostname} {
		if name := users(key); w.Hostname == "" && ValidName(name) {
			w.Hostname = name
		}
	}
}
