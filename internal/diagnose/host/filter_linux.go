package host

import (
	"bytes"
	"context"
	"os"
	"slices"

	"stellar.io/stellar/internal/linux/firewall"
)

// Filters reads only the IPv4 firewall rules of the namespace ns. -1 is the calling thread's namespace.
func Filters(ctx context.Context, ns int) (firewall.Ruleset, error) { return filters(ctx, ns, "ip") }

// filters reads the firewall's rules of a family, "ip" or "ip6", as nft and iptables list them. It goes on past what
// cannot be read, and returns the first error.
func filters(ctx context.Context, ns int, family string) (rules firewall.Ruleset, err error) {
	problem := func(e error) {
		if err == nil {
			err = e
		}
	}
	// The listings of nft take longest, so they run concurrently with iptables' listings.
	// The text only shows the rules to people, so it omits the sets' elements.
	awaitJSON, awaitText := startRulesetJSON(ctx, ns), start(ctx, ns, "nft", "--terse", "-a", "list", "ruleset")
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
	if ns < 0 { // The host's files do not have a container's rules.
		defer func() { rules.IptablesFile = iptablesFile(family) }()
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

// iptablesFiles has the files from which Debian, Red Hat and Alpine load the iptables rules of each family at boot.
var iptablesFiles = map[string][]string{
	"ip":  {"/etc/iptables/rules.v4", "/etc/sysconfig/iptables", "/etc/iptables/rules-save"},
	"ip6": {"/etc/iptables/rules.v6", "/etc/sysconfig/ip6tables", "/etc/iptables/rules6-save"},
}

// iptablesFile returns the first of the family's iptablesFiles that exists, or "".
func iptablesFile(family string) string {
	for _, path := range iptablesFiles[family] {
		if _, err := os.Stat(path); err == nil {
			return path
		}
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
