package traefik

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

// The syntaxes of rules, as the option ruleSyntax names them.
const (
	syntaxV2 = "v2"
	syntaxV3 = "v3"
)

// invalidMatcher matches, for each syntax, the matchers that only the other syntax has. It applies to a normalized rule
// without its quoted strings.
var invalidMatcher = map[string]*regexp.Regexp{
	syntaxV2: regexp.MustCompile(`\b(header|headerregexp|pathregexp|queryregexp)\(`),
	syntaxV3: regexp.MustCompile(`\b(headers|headersregexp|hostheader)\(|\b(host|hostregexp|path|pathprefix|method|clientip)\(,`),
}

// syntaxOf returns the syntax in which the reader parses a router's explicit rule, or "" if the syntax is unknown.
func (r Reader) syntaxOf(router *definition) string {
	switch r.MajorVersion {
	case 2:
		return syntaxV2
	case 3:
		return cmp.Or(router.option("rulesyntax"), r.RuleSyntax, syntaxV3)
	}
	return ""
}

// rejectsSyntaxOf reports whether an HTTP router's rule is written for the other major version of Traefik.
func (r Reader) rejectsSyntaxOf(router servedRouter) bool {
	invalid := invalidMatcher[r.syntaxOf(router.definition)]
	if invalid == nil || router.usesDefaultRule() {
		return false
	}
	unquoted := slices.DeleteFunc(ruleToken.FindAllString(router.rule, -1), isQuoted)
	return invalid.MatchString(normalizeCondition(unquoted))
}

// ruleForHostsOf returns a rule, valid in both syntaxes, for all requests to the host names in the alternatives.
func ruleForHostsOf(alternatives []alternative) string {
	var matchers []string
	for _, a := range alternatives {
		for _, host := range a.hosts {
			matchers = append(matchers, "Host(`"+host+"`)")
		}
	}
	return cmp.Or(strings.Join(matchers, " || "), ruleMatchingNothing)
}
