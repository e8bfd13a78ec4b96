package traefik

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
)

const (
	// builtInRule is the default of the Docker provider's setting defaultRule.
	builtInRule = "Host(`{{ normalize .Name }}`)"
	// maxTemplateActions limits the size of an expanded default rule, because each action can insert a long label.
	maxTemplateActions = 16
	// NodeLabel is the label in which a discovery socket names a container's node. A default rule may use the label.
	NodeLabel = "stellar.io/node"
)

var (
	// templateAction matches an action with the spaces that its trim markers remove, and captures the action's text.
	templateAction = regexp.MustCompile(`(?s)(?:\s*\{\{-\s|\{\{)(.*?)(?:\s-\}\}\s*|\}\})`)
	labelLookup    = regexp.MustCompile("^index \\.Labels [\"`]([^\"`\\\\]*)[\"`]$")
	// normalizeCall captures the argument of "normalize (X)", "normalize X" or "X | normalize".
	normalizeCall = regexp.MustCompile(`^(?:normalize \((.*)\)|normalize (.*)|(.*?) ?\| ?normalize)$`)
)

func (s Static) defaultRule() string { return cmp.Or(s["providers.docker.defaultrule"], builtInRule) }

// expandRule fills in the template of a default rule. It evaluates the usual actions. For any other action it writes
// "*", and isExact is false. Package text/template would enlarge the program; see docs/internals/dependencies.md.
func expandRule(template string, c Labelled) (rule string, isExact bool) {
	isExact, actions := true, 0
	rule = templateAction.ReplaceAllStringFunc(template, func(text string) string {
		action := strings.Join(strings.Fields(templateAction.FindStringSubmatch(text)[1]), " ")
		value, isKnown := evaluateAction(action, c)
		actions++
		if !isKnown || actions > maxTemplateActions {
			isExact = false
			return api.AnyHost
		}
		return value
	})
	return rule, isExact
}

func evaluateAction(action string, c Labelled) (value string, isKnown bool) {
	call := normalizeCall.FindStringSubmatch(action)
	if call == nil {
		return evaluateOperand(action, c)
	}
	value, isKnown = evaluateOperand(cmp.Or(call[1:]...), c)
	return normalizeName(value), isKnown
}

func evaluateOperand(operand string, c Labelled) (value string, isKnown bool) {
	switch operand {
	case ".Name", "trimPrefix `/` .Name", `trimPrefix "/" .Name`:
		return derivedName(c.Name, c.Labels), true
	case ".ContainerName":
		return c.Name, true
	}
	if lookup := labelLookup.FindStringSubmatch(operand); lookup != nil {
		return c.Labels[lookup[1]], true
	}
	return "", false
}

func (d *definition) usesDefaultRule() bool {
	return d.name.protocol() == httpProtocol && d.name.kind() == routerKind && d.option("rule") == ""
}

// expandDefaultRule returns the rule that the reader gives to a container's HTTP routers without a rule. It returns ""
// if that rule is unknown, or if the container has no such router.
func (r Reader) expandDefaultRule(c *container) string {
	if !slices.ContainsFunc(c.definitions, (*definition).usesDefaultRule) {
		return ""
	}
	labels := map[string]string{}
	maps.Copy(labels, c.Labels)
	labels[NodeLabel] = c.NodeName
	if rule, isExact := expandRule(r.DefaultRule, Labelled{Name: c.Name, Labels: labels}); isExact {
		return rule
	}
	return ""
}

// hasKnownRule reports whether ruleText is the rule that Traefik uses.
func (d owned) hasKnownRule() bool { return !d.usesDefaultRule() || d.container.defaultRule != "" }

// defaultRuleFindings warns if a router depends on a default rule that the socket does not know. Conflicts with such a
// router stay undetected, and the router's guard has a priority that is too low.
func (ns *namespace) defaultRuleFindings(routers []servedRouter) []cause.Finding {
	hasRemoteRouter := slices.ContainsFunc(routers, func(r servedRouter) bool { return r.isRemote })
	i := slices.IndexFunc(routers, func(r servedRouter) bool {
		return r.container.HasLabels && r.container.isConfigured() && !r.hasKnownRule()
	})
	if ns.reader.HasExited || !hasRemoteRouter || i < 0 {
		return nil
	}
	reason := "Stellar cannot evaluate the defaultRule of this node's Traefik"
	switch {
	case slices.ContainsFunc(ns.Readers, func(r Reader) bool { return r.DefaultRule == "" }):
		reason = "Stellar cannot read the defaultRule of this node's Traefik"
	case ns.reader.DefaultRule == "":
		reason = "the Traefik instances on this node have different settings for defaultRule"
	}
	return []cause.Finding{warning(
		fmt.Sprintf("%s has no rule, and %s, so another router may get its requests", routers[i], reason),
		fmt.Sprintf("give that container the label %.256s.rule, and likewise each other router without a rule", routers[i].name),
	)}
}
