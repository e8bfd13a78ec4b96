package labels

import (
	"encoding/json"
	"net/netip"

	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/enginestate/nerdctlstate"
)

// Name returns the container's name in nerdctl or Docker, or "" if the name is unknown.
func Name(c *events.Container, t Trust) string {
	if c.Docker != nil {
		return c.Docker.Name
	}
	return OfUser(c, t, nerdctlstate.Name)
}

// addNerdctl fills in w.IP, w.MAC, w.Hostname and w.Resolvers from the labels in which nerdctl records its flags. It
// applies only to a container that was created with --network none. A field that is already set keeps its value.
//
// Labels inherited from the image are ignored, as are malformed values and all annotations.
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
	// A compose service must resolve the other services, even if nerdctl.toml gives all containers other name servers.
	if w.Project != "" && len(w.Resolvers) == 0 {
		w.Resolvers = parseNerdctlServers(users(nerdctlstate.DNS))
	}
	for _, key := range []string{nerdctlstate.Name, nerdctlstate.Hostname} {
		if name := users(key); w.Hostname == "" && ValidName(name) {
			w.Hostname = name
		}
	}
}

// parseNerdctlServers returns the valid name servers in the value of the label nerdctlstate.DNS.
func parseNerdctlServers(value string) (servers []netip.Addr) {
	var settings struct{ DNSServers []string }
	if json.Unmarshal([]byte(value), &settings) != nil {
		return nil
	}
	for _, text := range settings.DNSServers {
		if a, ok := parseResolver(text); ok {
			servers = append(servers, a)
		}
	}
	return servers
}
