package compose

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
)

// cniNetwork is the name under which `stellar cni install` gives nerdctl the default network.
const cniNetwork = "stellar"

// Network is a network of the compose file, under its name in Stellar.
type Network struct {
	api.ProjectNetwork
	Key      string // in the file
	Source   string // the engine's name for it; "": only Stellar's label names it
	External bool   // the project does not create it
	Named    bool   // the file chose its name, so other projects may declare it too
	IPv6     bool   // enable_ipv6: its services get AAAA records
	// Owner is the project whose generated network this project uses as an external one; "" if that is not known.
	Owner string

	mode string // host, none or bridge if it is one of the engine's own
	findings
}

// findings are what the user is told about a service or a network when it starts.
type findings struct {
	subject  string
	warnings []string
	errs     []error
}

// Ignore records a warning about an option that has no effect.
func (f *findings) Ignore(format string, args ...any) {
	f.warnings = append(f.warnings, f.subject+": ignoring "+fmt.Sprintf(format, args...))
}

// Fail records why the service or network cannot start.
func (f *findings) Fail(format string, args ...any) {
	f.errs = append(f.errs, fmt.Errorf("%s: %w", f.subject, fmt.Errorf(format, args...)))
}

var notInName = regexp.MustCompile(`[^a-z0-9]+`)

// NetworkName returns Stellar's name for a compose network, such as shop-default for
// shop_default. A valid name stays. It depends on nothing but the compose name, so projects that
// share a network agree. The result carries a hash unless its last dash shows where the only
// underscore was: the projects a-b and a must not share a-b_c and a_b-c.
func NetworkName(name string) string {
	plain := name
	if project, key, ok := strings.Cut(name, "_"); ok && !strings.ContainsAny(key, "_-") {
		plain = project + "-" + key
	}
	if ipam.CheckNewNetworkName(plain) == nil && plain != ipam.DefaultNetwork {
		return plain
	}
	stem := strings.Trim(notInName.ReplaceAllString(strings.ToLower(name), "-"), "-")
	if stem == "" || stem[0] < 'a' {
		stem = "n" + stem
	}
	const maxStem = 23 // with the dash and the hash, the 32 bytes of a name
	return fmt.Sprintf("%s-%.4x", strings.TrimRight(stem[:min(len(stem), maxStem)], "-"), sha256.Sum256([]byte(name)))
}

// Failed reports whether Fail was called.
func (f *findings) Failed() bool { return len(f.errs) > 0 }

// planNetworks translates the top-level networks, by key.
func planNetworks(p *Project, translate func(*Network, NetworkConfig)) map[string]*Network {
	networks := map[string]*Network{}
	sources := map[string]string{} // compose's name by Stellar's
	for _, key := range slices.Sorted(maps.Keys(p.Networks)) {
		c := p.Networks[key]
		generated := p.Name + "_" + key
		source := cmp.Or(c.Name, generated)
		n := &Network{Key: key, Source: source, External: c.External, Named: source != generated, findings: findings{subject: "network " + key}}
		n.Name = NetworkName(source)
		switch {
		case !c.External:
			if n.Internal, n.IPv6 = c.Internal, c.HasIPv6(); translate != nil {
				translate(n, c)
			}
		case source == cniNetwork || source == ipam.DefaultNetwork:
			n.Name, source = ipam.DefaultNetwork, cniNetwork
		case source == "host" || source == "none" || source == "bridge":
			n.mode = source
		}
		if other, taken := sources[n.Name]; taken && other != source {
			n.Fail("%s and %s both become the network %s: give one of them another name", other, source, n.Name)
		}
		sources[n.Name], networks[key] = source, n
	}
	return networks
}
