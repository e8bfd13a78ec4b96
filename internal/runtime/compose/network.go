package compose

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
)

// cniNetwork is the name under which `stellar cni install` gives nerdctl the default network.
const cniNetwork = "stellar"

// derivedIPv6 says why a file cannot choose IPv6 addresses.
const derivedIPv6 = "Stellar derives each IPv6 address from the IPv4 address and the cluster's prefix"

// Network is a network of the compose file, under its name in Stellar.
type Network struct {
	api.ProjectNetwork
	Key      string // in the file
	Source   string // the engine's name for it; "": only Stellar's label names it
	External bool   // the project does not create it
	Named    bool   // the file chose its name, so other projects may declare it too
	IPv6     bool   // enable_ipv6: its services get AAAA records

	mode string // host, none or bridge if it is one of the engine's own
	findings
}

// findings are what the user is told about a service or a network when it starts.
type findings struct {
	subject  string
	warnings []string
	errs     []error
}

func (f *findings) ignore(format string, args ...any) {
	f.warnings = append(f.warnings, f.subject+": ignoring "+fmt.Sprintf(format, args...))
}

func (f *findings) fail(format string, args ...any) {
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

// planNetworks translates the top-level networks, by key. With Docker, their addresses and options stay Docker's.
func planNetworks(p *Project, engine Engine) map[string]*Network {
	networks := map[string]*Network{}
	sources := map[string]string{} // compose's name by Stellar's
	for _, key := range slices.Sorted(maps.Keys(p.Networks)) {
		c := p.Networks[key]
		generated := p.Name + "_" + key
		source := cmp.Or(c.Name, generated)
		n := &Network{Key: key, Source: source, External: c.External, Named: source != generated, findings: findings{subject: "network " + key}}
		n.Name = NetworkName(source)
		switch {
		case !c.External && engine == Docker:
			n.Internal, n.IPv6 = c.Internal, c.EnableIPv6
		case !c.External && (c.Driver == "macvlan" || c.Driver == "ipvlan"):
			// nerdctl refuses to create one for a LAN in which the host has an address.
			n.fail("driver %s puts containers into a LAN, which Stellar's networks cannot; pass --engine docker, or name a CNI network of your own in network_mode", c.Driver)
		case !c.External:
			n.Internal, n.IPv6 = c.Internal, c.EnableIPv6
			n.readPools(c.IPAM.Config)
			n.ignoreOptions(c)
		case source == cniNetwork || source == ipam.DefaultNetwork:
			n.Name, source = ipam.DefaultNetwork, cniNetwork
		case source == "host" || source == "none" || source == "bridge":
			n.mode = source
		}
		if other, taken := sources[n.Name]; taken && other != source {
			n.fail("%s and %s both become the network %s: give one of them another name", other, source, n.Name)
		}
		sources[n.Name], networks[key] = source, n
	}
	return networks
}

// readPools takes the first IPv4 pool.
func (n *Network) readPools(pools []ipamPool) {
	for _, pool := range pools {
		subnet, err := netip.ParsePrefix(pool.Subnet)
		switch {
		case pool.Subnet == "":
			n.ignore("an ipam config without a subnet")
		case err != nil:
			n.fail("subnet %q is not a prefix such as 10.5.0.0/24", pool.Subnet)
		case !subnet.Addr().Is4():
			n.ignore("the IPv6 subnet %s: %s", subnet, derivedIPv6)
		case n.Subnet.IsValid():
			n.ignore("the second subnet %s", subnet)
		default:
			n.Subnet = subnet.Masked()
			n.readPool(pool)
		}
	}
}

func (n *Network) readPool(pool ipamPool) {
	if pool.Gateway != "" {
		gateway, err := netip.ParseAddr(pool.Gateway)
		if n.Gateway = gateway; err != nil || !n.Subnet.Contains(gateway) {
			n.fail("gateway %q is not an address in %s", pool.Gateway, n.Subnet)
		}
	}
	if pool.IPRange != "" {
		r, err := netip.ParsePrefix(pool.IPRange)
		if n.IPRange = r.Masked(); err != nil || !n.Subnet.Contains(r.Addr()) || r.Bits() < n.Subnet.Bits() {
			n.fail("ip_range %q is not a prefix in %s", pool.IPRange, n.Subnet)
		}
	}
	if len(pool.AuxAddresses) > 0 {
		n.ignore("aux_addresses")
	}
}

func (n *Network) ignoreOptions(c networkConfig) {
	if c.Driver != "" && c.Driver != "bridge" {
		n.ignore("driver %s", c.Driver)
	}
	if len(c.DriverOpts) > 0 {
		n.ignore("driver_opts %s", keys(c.DriverOpts))
	}
	if c.EnableIPv4 != nil && !*c.EnableIPv4 {
		n.ignore("enable_ipv4: false")
	}
	if c.IPAM.Driver != "" && c.IPAM.Driver != "default" {
		n.ignore("ipam driver %s", c.IPAM.Driver)
	}
	if len(c.IPAM.Options) > 0 {
		n.ignore("ipam options %s", keys(c.IPAM.Options))
	}
	if len(c.Labels) > 0 {
		n.ignore("labels %s", keys(c.Labels))
	}
}

func keys(m map[string]string) string { return strings.Join(slices.Sorted(maps.Keys(m)), ", ") }
