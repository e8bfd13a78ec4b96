package labels

import (
	"regexp"
	"slices"
	"strings"

	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/enginestate/nerdctlstate"
)

// shortID is the length of an abbreviated container ID, which nerdctl uses as the default host name.
const shortID = 12

var composeName = regexp.MustCompile(`^[a-zA-Z0-9_.-]{1,253}$`)

// ValidName reports whether s can be a container's name in DNS: a host name, in which an
// underscore counts as a hyphen.
func ValidName(s string) bool { return ValidHostname(strings.ReplaceAll(s, "_", "-")) }

// setAliases parses the value of stellar.io/aliases. It ignores spaces around a name, empty
// items and duplicates.
func (w *Wish) setAliases(key, value string) *RejectError {
	w.Aliases = nil
	for name := range strings.SplitSeq(value, ",") {
		name = strings.TrimSpace(name)
		switch {
		case name == "" || slices.Contains(w.Aliases, name):
		case !ValidName(name):
			return Reject("label", "%s: %q is not a host name (RFC 1123); separate names with commas", key, Printable(name))
		default:
			w.Aliases = append(w.Aliases, name)
		}
	}
	return nil
}

// addNames adds the DNS names that Docker, nerdctl or ctr gave the container. It ignores malformed values and labels
// that come from the image.
func (w *Wish) addNames(c *events.Container, t Trust) {
	w.addName(w.Hostname)
	w.addName(Name(c, t))
	if c.Docker != nil {
		w.addDockerNames(c)
		return
	}
	// nerdctl's default host name is the short ID. A sidecar inherits the host name of the container whose network it shares.
	hostname := OfUser(c, t, nerdctlstate.Hostname)
	if _, nerdctl := c.Labels[nerdctlstate.Networks]; !nerdctl && c.NetNS == events.NetNSNew {
		// Without nerdctl's labels, assume that ctr created the container, and use the value of `ctr run --hostname`.
		// Unlike a label, that value cannot come from the image, so it needs no trust check.
		//
		// In ctr, the ID serves as the container's name. Make it a DNS name too, ahead of the host name.
		hostname = c.Hostname
		if hostname != "" {
			w.addName(c.ID)
		}
	}
	w.addHostname(c.ID, hostname, OfUser(c, t, nerdctlstate.Domainname))
	w.addCompose(OfUser(c, t, composeService), OfUser(c, t, composeProject))
	// Peers must get the name that the container announces, unless stellar.io/hostname sets another one. A dotted host
	// name does not count, because public DNS may answer the peer's forward lookup.
	if w.Hostname == "" && !strings.Contains(w.FullHostname, ".") {
		w.ReverseName = w.FullHostname
	}
}

// addDockerNames adds the host name and the compose names of a Docker container.
func (w *Wish) addDockerNames(c *events.Container) {
	if w.Hostname == "" && ValidName(c.Docker.Name) {
		w.Hostname = c.Docker.Name
	}
	if c.NetNS == events.NetNSNew { // A sidecar's host name belongs to another container.
		w.addHostname(c.ID, c.Hostname, c.Docker.Domainname)
	}
	w.addCompose(c.Docker.Service, c.Docker.Project)
}

// addHostname adds a host name, both with and without its domain. It skips the default host name, which is the short
// container ID.
func (w *Wish) addHostname(id, hostname, domain string) {
	if hostname == "" || hostname == id[:min(len(id), shortID)] {
		return
	}
	w.addName(hostname)
	if domain != "" {
		hostname += "." + domain
		w.addName(hostname)
	}
	if ValidName(hostname) {
		w.FullHostname = hostname
	}
}

func (w *Wish) addCompose(service, project string) {
	if w.Service == "" && ValidName(service) {
		w.Service = service
	}
	if strings.EqualFold(w.FullHostname, service) || strings.EqualFold(w.FullHostname, w.Service) {
		w.FullHostname = "" // All replicas share the service's name.
	}
	if composeName.MatchString(project) {
		w.Project = project
	}
}

func (w *Wish) addName(name string) {
	if ValidName(name) && !slices.Contains(w.Names, name) {
		w.Names = append(w.Names, name)
	}
}
