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

// cniNetwork is nerdctl's name for Stellar's default network, as configured by `stellar cni install`.
const cniNetwork = "stellar"

// Network is a network of the compose file. Its field Name is the name of the corresponding Stellar network.
type Network struct {
	api.ProjectNetwork
	Key      string // the network's key under `networks` in the compose file
	Source   string // the name in Docker or nerdctl; "" for a network that appears only in a stellar.io/network label
	External bool   // the project uses the network but does not create it
	Named    bool   // the compose file sets an explicit name, so other projects may declare the same network
	IPv6     bool   // enable_ipv6 is set, so services in this network get AAAA records
	// Owner is the project that an external network belongs to, such as "shop" for the network shop_default. Owner is
	// empty if the project is unknown or the network has a custom name.
	Owner string

	mode string // "host", "none" or "bridge" for a built-in network of the engine; otherwise ""
	findings
}

// findings collects the warnings and errors about a service or network. They are reported only when a command starts
// that service or needs that network.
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

// NetworkName returns Stellar's name for a compose network, such as shop-default for shop_default. A name that is
// already valid is returned unchanged. If replacing the underscore would give an invalid or ambiguous name, a hash is
// appended. For example, a-b_c and a_b-c must not both become a-b-c.
//
// The result depends only on the argument, so all projects that share a network compute the same name.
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
	const maxStem = 23 // A network name is limited to 32 bytes, and the dash and the hash take 9.
	return fmt.Sprintf("%s-%.4x", strings.TrimRight(stem[:min(len(stem), maxStem)], "-"), sha256.Sum256([]byte(name)))
}

// Failed reports whether Fail was called.
func (f *findings) Failed() bool { return len(f.errs) > 0 }

// planNetworks translates the top-level `networks` of the compose file. The result uses the same keys as the file.
func planNetworks(p *Project, translate func(*Network, NetworkConfig)) map[string]*Network {
	networks := map[string]*Network{}
	sources := map[string]string{} // maps Stellar's network name to compose's network name
	for _, key := range slices.Sorted(maps.Keys(p.Networks)) {
		c := p.Networks[key]
		generated := p.Name + "_" + key
		source := cmp.Or(c.Name, generated)
		n := &Network{Key: key, Source: source, External: c.External, Named: source != generated, findings: findings{subject: "network " + key}}
		n.Name = NetworkName(source)
		switch {
		case !c.External:
			n.Internal, n.IPv6 = c.Internal, c.HasIPv6()
			if translate != nil {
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
