package traefik

import (
	"regexp"
	"slices"
	"strings"
)

// alternative is one operand of a rule's outermost "||". A rule without that operator has one alternative.
type alternative struct {
	text       string   // as the user wrote it
	conditions []string // the normalized operands of its outermost "&&", sorted
	hosts      []string // the host names that it names literally, in lower case
}

// id returns a text that is equal for alternatives that differ only in spaces, quotes, case and order.
func (a alternative) id() string { return strings.Join(a.conditions, "&&") }

// implies reports whether every request that matches a also matches other, as far as their conditions show that.
func (a alternative) implies(other alternative) bool {
	return !slices.ContainsFunc(other.conditions, func(c string) bool { return !slices.Contains(a.conditions, c) })
}

func (a alternative) sharesHostWith(other alternative) bool {
	return slices.ContainsFunc(a.hosts, func(host string) bool { return slices.Contains(other.hosts, host) })
}

// hasOtherHostsThan reports whether both alternatives name hosts, and no host is in both.
func (a alternative) hasOtherHostsThan(other alternative) bool {
	return len(a.hosts) > 0 && len(other.hosts) > 0 && !a.sharesHostWith(other)
}

// hasOtherPathsThan reports whether the alternatives require paths of which neither begins with the other.
func (a alternative) hasOtherPathsThan(other alternative) bool {
	own, others := a.pathPrefix(), other.pathPrefix()
	return !strings.HasPrefix(own, others) && !strings.HasPrefix(others, own)
}

// pathPrefix returns a text with which the path of every matching request begins. The text may be empty.
func (a alternative) pathPrefix() string {
	for _, condition := range a.conditions {
		if match := pathMatcher.FindStringSubmatch(condition); match != nil {
			return match[1]
		}
	}
	return ""
}

var (
	// pathMatcher matches a normalized matcher for one literal path, and captures the path.
	pathMatcher = regexp.MustCompile("^path(?:prefix)?\\(`([^`{]*)`\\)$")
	// ruleToken matches a quoted string, an operator, or any other single character.
	ruleToken = regexp.MustCompile("`[^`]*`|\"(?:[^\"\\\\]|\\\\.)*\"|&&|\\|\\||(?s:.)")
	// hostMatcher matches a normalized matcher for host names, and captures its arguments.
	hostMatcher = regexp.MustCompile(`\bhost(?:sni|header)?\(([^)]*)\)`)
)

// parseRule splits a router's rule into its alternatives. An empty rule has one alternative without conditions.
func parseRule(rule string) (alternatives []alternative) {
	for _, tokens := range splitOperands(ruleToken.FindAllString(rule, -1), "||") {
		a := alternative{text: strings.Join(tokens, "")}
		for _, operand := range splitOperands(tokens, "&&") {
			condition := normalizeCondition(operand)
			a.conditions = append(a.conditions, condition)
			for _, match := range hostMatcher.FindAllStringSubmatch(condition, -1) {
				a.hosts = append(a.hosts, splitList(strings.ReplaceAll(match[1], "`", ""))...)
			}
		}
		slices.Sort(a.conditions)
		alternatives = append(alternatives, a)
	}
	return alternatives
}

// maxNesting limits the work for a rule with very many parentheses. Deeper expressions are compared as a whole.
const maxNesting = 16

// splitOperands splits an expression at each operator that is outside parentheses. It first removes the spaces and the
// parentheses around the whole expression.
func splitOperands(tokens []string, operator string) (operands [][]string) {
	tokens = trimSpaces(tokens)
	for i := 0; i < maxNesting && isParenthesized(tokens); i++ {
		tokens = trimSpaces(tokens[1 : len(tokens)-1])
	}
	depth, start := 0, 0
	for i, token := range tokens {
		depth += depthChange(token)
		if token == operator && depth == 0 {
			operands = append(operands, trimSpaces(tokens[start:i]))
			start = i + 1
		}
	}
	return append(operands, trimSpaces(tokens[start:]))
}

func depthChange(token string) int {
	switch token {
	case "(":
		return 1
	case ")":
		return -1
	}
	return 0
}

// isParenthesized reports whether the first token opens a parenthesis that only the last token closes.
func isParenthesized(tokens []string) bool {
	depth := 0
	for i, token := range tokens {
		depth += depthChange(token)
		if depth <= 0 {
			return i > 0 && i == len(tokens)-1
		}
	}
	return false
}

func isSpace(token string) bool { return strings.TrimSpace(token) == "" }

func isQuoted(token string) bool { return len(token) > 1 && (token[0] == '`' || token[0] == '"') }

func trimSpaces(tokens []string) []string {
	for len(tokens) > 0 && isSpace(tokens[0]) {
		tokens = tokens[1:]
	}
	for len(tokens) > 0 && isSpace(tokens[len(tokens)-1]) {
		tokens = tokens[:len(tokens)-1]
	}
	return tokens
}

// normalizeCondition writes a condition without spaces, with backticks as quotes, and with the names of matchers and
// hosts in lower case.
func normalizeCondition(tokens []string) string {
	var b strings.Builder
	for _, token := range tokens {
		switch {
		case isQuoted(token):
			b.WriteString("`" + token[1:len(token)-1] + "`")
		case !isSpace(token):
			b.WriteString(strings.ToLower(token))
		}
	}
	return hostMatcher.ReplaceAllStringFunc(b.String(), strings.ToLower)
}
