// Package labels reads what a container asks for: its labels and annotations, by the label
// contract (docs/containers.md). It trusts none that only an image has brought. All of it is pure,
// except that it looks for the ports of `nerdctl run -p` in nerdctl's file.
package labels

import (
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/labelspec"
	"stellar.io/stellar/internal/base/namedport"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/enginestate/nerdctlstate"
)

// The label contract. The same keys are valid as OCI annotations.
const (
	labelPrefix = labelspec.Prefix
	Network     = labelspec.Network
	IP          = labelPrefix + "ip"
	MAC         = labelPrefix + "mac"
	Hostname    = labelPrefix + "hostname"
	Ifname      = labelPrefix + "ifname"
	MTU         = labelPrefix + "mtu"
	Strict      = labelspec.Strict
	DNS         = labelPrefix + "dns"
	Service     = labelspec.Service
	Aliases     = labelPrefix + "aliases"
	Ready       = labelPrefix + "ready"
	Ports       = labelPrefix + "ports"
	Publish     = labelPrefix + "publish"
	PublishAll  = labelPrefix + "publish-all"
	Links       = labelPrefix + "links"
	AAAA        = labelPrefix + "aaaa"
)

// The labels with which compose names a container's service and project.
const (
	composeService = "com.docker.compose.service"
	composeProject = "com.docker.compose.project"
)

// Matters reports whether a label, a container's or its image's, matters here.
func Matters(key string) bool {
	return labelspec.Resembles(key) || strings.HasPrefix(key, nerdctlstate.Prefix) || key == composeService || key == composeProject ||
		key == nerdctlstate.AvoidAddresses || key == nerdctlstate.AvoidPorts || key == SidecarRestart || key == explicitlyStopped ||
		key == restartStatus || key == restartPolicy || key == nerdctlstate.SuspendedRestart || dockerstate.Matters(key)
}

// Wish is what a container asks for: its trusted labels and annotations, parsed.
// Zero fields were not asked for.
type Wish struct {
	Network  string // the first listed one, which IP, MAC and Ifname are for; ipam.DefaultNetwork for "true"
	IP       netip.Addr
	MAC      net.HardwareAddr
	Hostname string
	Ifname   string
	MTU      int
	Strict   bool           // it must not run without its network
	OwnDNS   bool           // its resolv.conf and hosts are left alone
	Service  string         // a name that it shares with others
	Ready    uint16         // it is ready while it takes connections at this port of TCP
	Publish  []publish.Port // sorted, as publish.Parse returns them
	Source   string         // "label" or "annotation": where stellar.io/network was found

	// ReadyPath, if set, makes the probe at the port Ready an HTTP request for this path.
	ReadyPath  string
	NamedPorts namedport.List // the ports that have SRV records

	// Warning says why Publish may lack ports; "": it does not.
	Warning string

	PublishAll bool // it asks for its exposed ports, which Parse adds to Publish
	AAAA       bool // its names also get AAAA records

	Aliases []string // more names, which it may share with others
	// Names are its own names, the primary one first: stellar.io/hostname, the client's name for
	// it, and a host name that the user chose. Its id is not among them.
	Names   []string
	Project string // its compose project
	Links   []Link
	// FullHostname is the host name that the user chose, with the domain if the user chose one. It is empty for an
	// engine's default, which is the short ID or the service's name.
	FullHostname string
	// ReverseName is the one of Names that reverse lookups answer in place of the first, or empty.
	ReverseName string
	// Resolvers answer its queries for outside names, in place of the host's.
	Resolvers []netip.Addr

	MoreNetworks []string                  // listed after Network
	Options      map[string]NetworkOptions // by network; see In
}

// RejectError says why a container is not attached. Its Code is a short stable
// word for metrics, its Reason what a person reads in `endpoint ls`.
type RejectError struct {
	Code   string
	Reason string
	Strict bool // the container must not run without a network
}

func (e *RejectError) Error() string { return e.Reason }

// Reject returns a refusal with a reason in the manner of fmt.Sprintf.
func Reject(code, format string, args ...any) *RejectError {
	return &RejectError{Code: code, Reason: fmt.Sprintf(format, args...)}
}

// Parse reads c's labels and annotations by the rules of the label contract. It returns
// (nil, nil) for a container that does not ask for a network, and a *RejectError for one that
// asks for what it cannot get, such as a network that is not among networks. Of several
// networks, one has to be among them. It is pure.
func Parse(c *events.Container, t Trust, networks []string) (*Wish, error) {
	settings, err := trustedSettings(c, t, networks)
	if err != nil {
		return nil, err
	}
	if t.Asked != "" {
		settings.dropImage()
		if err := settings.ask(t.Asked, t.AskedNetwork); err != nil {
			return nil, err
		}
	}
	if len(t.Added) > 0 {
		settings.dropImage()
		settings.add(t.Added)
	}
	if !settings.wantNetwork() {
		return nil, nil
	}
	wish := &Wish{Source: settings[Network].source}
	if err := wish.read(settings, networks); err != nil {
		err.Strict = settings[Strict].value == "true"
		return nil, err
	}
	wish.addNames(c, t)
	wish.addNerdctl(c, t)
	if refused := wish.addPorts(c, t); refused != nil {
		refused.Strict = wish.Strict
		return nil, refused
	}
	return wish, nil
}

// read parses our keys, stellar.io/network among them.
func (w *Wish) read(settings settings, networks []string) *RejectError {
	list, refused := splitNetworks(settings[Network].value)
	if refused != nil {
		return refused
	}
	w.Network, w.MoreNetworks = list[0], append([]string(nil), list[1:]...)
	if !slices.ContainsFunc(list, func(name string) bool { return slices.Contains(networks, name) }) {
		return NoNetwork(w.Network, networks)
	}
	// In order, so that a container with several faults always shows the same one.
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		if refused := w.Set(key, settings[key].value); refused != nil {
			return refused
		}
	}
	return w.checkOptions(networks)
}

// Printable makes an untrusted value fit for a terminal: 64 bytes of it, no control characters.
func Printable(s string) string {
	if len(s) > 64 {
		s = s[:64] + "…"
	}
	return strings.Map(func(r rune) rune {
		if !strconv.IsPrint(r) {
			return '?'
		}
		return r
	}, s)
}
