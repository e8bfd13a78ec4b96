package host

import (
	"bytes"
	"context"
	"os"
	"slices"

	"stellar.io/stellar/internal/linux/firewall"
)

// Filters reads all IPv4 packet filters of the namespace ns, -1 is the calling thread's, as
// their own programs list them. It goes on past what cannot be read; err is the first
// problem.
func Filters(ctx context.Context, ns int) (firewall.Ruleset, error) { return filters(ctx, ns, "ip") }

// FiltersIPv6 is Filters for IPv6.
func FiltersIPv6(ctx context.Context, ns int) (firewall.Ruleset, error) {
	return filters(ctx, ns, "ip6")
}

func filters(ctx context.Context, ns int, family string) (rules firewall.Ruleset, err error) {
	problem := func(e error) {
		if err == nil {
			err = e
		}
	}
	// The listings of nft take longest, so they run concurrently with iptables' listings.
	awaitJSON, awaitText := start(ctx, ns, "nft", "-j", "list", "ruleset"), start(ctx, ns, "nft", "-a", "list", "ruleset")
	var saved firewall.Ruleset
	managed := map[string]bool{} // tables that iptables-nft has: it alone can list what its extensions do
	for _, program := range []string{family + "tables-nft", family + "tables-legacy"} {
		legacy := program == family+"tables-legacy"
		if legacy && !hasLegacyTables(ns, family) {
			continue // the program would make the tables that it is asked for
		}
		listing, e := Run(ctx, ns, program+"-save")
		if missing(e) && !legacy {
			continue // nobody has used it
		}
		problem(e)
		its := firewall.ParseIptables(program, string(listing))
		saved.Append(its)
		for _, c := range its.Chains {
			managed[c.Table] = managed[c.Table] || !legacy
		}
	}
	if ns < 0 { // The host's programs do not save a container's rules.
		defer func() { rules.SaveCommand = saveCommand(family) }()
	}
	data, dataErr := awaitJSON()
	text, textErr := awaitText()
	if dataErr != nil {
		problem(dataErr)
		return saved, err
	}
	problem(textErr) // the rules are shown as JSON
	rules, e := firewall.ParseNFT(data, string(text), func(of, table string) bool {
		return of == family && managed[table] && !slices.Contains(saved.Partial, table)
	})
	problem(e)
	rules.AppendSaved(saved)
	return rules, err
}

// saveCommand returns the command that makes the iptables rules of a family, ip or ip6, survive a reboot. It returns "" if
// no package for that is installed.
func saveCommand(family string) string {
	service := family + "tables"
	exists := func(path string) bool {
		_, err := os.Stat(path)
		return err == nil
	}
	switch {
	case findProgram("netfilter-persistent") != "": // Debian and Ubuntu
		return "netfilter-persistent save"
	case exists("/usr/libexec/iptables/" + service + ".init"): // Red Hat's iptables-services
		return "/usr/libexec/iptables/" + service + ".init save"
	case findProgram("rc-service") != "" && exists("/etc/init.d/"+service): // OpenRC
		return "rc-service " + service + " save"
	}
	return ""
}

// hasLegacyTables reports whether legacy iptables has tables of a family, ip or ip6.
func hasLegacyTables(ns int, family string) (yes bool) {
	_ = inside(ns, func() error { // a kernel without legacy iptables has no such file
		names, err := os.ReadFile("/proc/thread-self/net/" + family + "_tables_names")
		yes = len(bytes.TrimSpace(names)) > 0
		return err
	})
	return yes
}

// FiltersArrivals reports whether the calling thread's namespace has a filter that could
// drop what arrives. Most hosts have none: so one program is run, not four.
func FiltersArrivals(ctx context.Context) (bool, error) {
	if hasLegacyTables(-1, "ip") {
		return true, nil
	}
	text, err := Run(ctx, -1, "nft", "list", "chains")
	return bytes.Contains(text, []byte("hook input")) || bytes.Contains(text, []byte("hook prerouting")), err
}
