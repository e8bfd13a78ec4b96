package traefik

import (
	"slices"
	"strings"

	"stellar.io/stellar/internal/base/versions"
)

// Reader holds the settings that decide what a Traefik makes of the labels on a discovery socket. The zero value of a
// field means that the setting is unknown. The agent saves a Reader as JSON.
type Reader struct {
	MajorVersion int      `json:"majorVersion,omitempty"`
	DefaultRule  string   `json:"defaultRule,omitempty"` // the template for the HTTP routers without a rule
	RuleSyntax   string   `json:"ruleSyntax,omitempty"`  // the setting core.defaultRuleSyntax
	EntryPoints  []string `json:"entryPoints,omitempty"` // in lower case, sorted
	// OnlyEnabled is true if Traefik ignores the containers without the label traefik.enable=true.
	OnlyEnabled bool `json:"onlyEnabled,omitempty"`
	// HasExited is true if the Traefik no longer runs. Its settings still apply, but cause no finding.
	HasExited bool `json:"hasExited,omitempty"`
}

// ParseUserAgent reports whether a client of Docker's API names itself as Traefik, which older releases do not. The
// version is 0 if it is unknown. The program's build information is no substitute, because some builds lack it.
func ParseUserAgent(userAgent string) (majorVersion int, isTraefik bool) {
	version, isTraefik := strings.CutPrefix(userAgent, "Traefik ")
	return versions.Major(version), isTraefik
}

// Reader returns the settings that matter to a discovery socket, except Traefik's version.
func (s Static) Reader() (r Reader) {
	if s == nil {
		return r
	}
	r = Reader{DefaultRule: s.defaultRule(), RuleSyntax: s["core.defaultrulesyntax"], OnlyEnabled: !s.exposesByDefault()}
	for _, e := range s.entryPoints() {
		r.EntryPoints = append(r.EntryPoints, e.name)
	}
	slices.Sort(r.EntryPoints)
	return r
}

// commonSettings returns the settings on which all readers agree. One socket serves the same labels to all its readers.
func commonSettings(readers []Reader) Reader {
	if len(readers) == 0 {
		return Reader{HasExited: true}
	}
	common := readers[0]
	for _, r := range readers[1:] {
		if r.MajorVersion != common.MajorVersion || r.RuleSyntax != common.RuleSyntax {
			common.MajorVersion, common.RuleSyntax = 0, ""
		}
		if r.DefaultRule != common.DefaultRule {
			common.DefaultRule = ""
		}
		if !slices.Equal(r.EntryPoints, common.EntryPoints) {
			common.EntryPoints = nil
		}
		common.OnlyEnabled = common.OnlyEnabled && r.OnlyEnabled
		common.HasExited = common.HasExited && r.HasExited
	}
	return common
}

// ignores reports whether Traefik is known to skip a container's labels.
func (r Reader) ignores(c *container) bool { return r.OnlyEnabled && !c.isEnabled }

// lacksEntryPointsOf reports whether a router names entry points, and Traefik is known to have none of them.
func (r Reader) lacksEntryPointsOf(router *definition) bool {
	named := splitList(strings.ToLower(router.option("entrypoints")))
	exists := func(name string) bool { return slices.Contains(r.EntryPoints, name) }
	return len(named) > 0 && r.EntryPoints != nil && !slices.ContainsFunc(named, exists)
}
