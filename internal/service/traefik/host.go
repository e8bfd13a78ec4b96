package traefik

import (
	"slices"
	"strings"

	"stellar.io/stellar/api"
)

// hostMatch is a host name for which a rule accepts requests; see api.ProxyRoute.
type hostMatch struct {
	host        string
	conditional bool
}

// matchedHosts returns the host names for which a rule may accept requests. An expression that it cannot evaluate, such
// as a negation, counts as a condition on api.AnyHost. So the result may be too wide, but never too narrow.
func matchedHosts(rule string) []hostMatch {
	return hostsOfExpression(ruleToken.FindAllString(rule, -1), 0)
}

func hostsOfExpression(tokens []string, depth int) (matches []hostMatch) {
	anyHost := []hostMatch{{host: api.AnyHost, conditional: true}}
	if depth > maxNesting {
		return anyHost
	}
	if alternatives := splitOperands(tokens, "||"); len(alternatives) > 1 {
		for _, a := range alternatives {
			matches = append(matches, hostsOfExpression(a, depth+1)...)
		}
		return matches
	}
	operands := splitOperands(tokens, "&&")
	if len(operands) == 1 {
		return hostsOfMatcher(operands[0])
	}
	// Each operand limits the whole conjunction, so one operand that names its hosts is enough.
	for _, operand := range operands {
		matches = hostsOfExpression(operand, depth+1)
		if slices.ContainsFunc(matches, func(m hostMatch) bool { return m.host == api.AnyHost }) {
			continue
		}
		for i := range matches {
			matches[i].conditional = true
		}
		return matches
	}
	return anyHost
}

// hostsOfMatcher evaluates a single matcher, such as Host(`a`).
func hostsOfMatcher(tokens []string) (matches []hostMatch) {
	name, arguments := splitMatcher(tokens)
	for _, argument := range arguments {
		switch name {
		case "host", "hostheader", "hostsni":
			matches = append(matches, hostMatch{host: strings.ToLower(argument)})
		case "hostregexp", "hostsniregexp":
			matches = append(matches, hostMatch{host: "~" + argument})
		}
	}
	if name == "clientip" && slices.Equal(arguments, []string{noClient}) {
		return nil
	}
	if len(matches) == 0 {
		return []hostMatch{{host: api.AnyHost, conditional: true}}
	}
	return matches
}

// splitMatcher returns the text before a matcher's parenthesis in lower case, and its arguments without their quotes.
func splitMatcher(tokens []string) (name string, arguments []string) {
	open := slices.Index(tokens, "(")
	if open < 0 {
		return "", nil
	}
	for _, token := range tokens[open:] {
		if isQuoted(token) {
			arguments = append(arguments, token[1:len(token)-1])
		}
	}
	return normalizeCondition(tokens[:open]), arguments
}
