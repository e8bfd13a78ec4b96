package zone

import (
	"fmt"
	"slices"
	"strings"
)

// explain sets the Problem and the Fix of a name without an address. server names a node on which `stellar dns set` works,
// and may be empty. The caller has locked z.
func (z *Zone) explain(m Meaning, server string) Meaning {
	subject := fmt.Sprintf("the name %s in network %s", m.Name, m.Network)
	switch m.Reason {
	case ReasonAmbiguous:
		m.Problem = fmt.Sprintf("%s has no address, because unrelated owners have it: %s", subject, z.listOwners(m.Claims))
		m.Fix = "if they are replicas, give them the same label stellar.io/service; otherwise rename all but one"
		if record := z.recordFix(m, server); record != "" {
			m.Fix = record + "; or " + m.Fix
		}
	case ReasonOtherNamespace:
		m.Problem = fmt.Sprintf("%s exists only in another namespace: %s", subject, z.listOwners(m.Claims))
		m.Fix = z.recordFix(m, server)
	case ReasonStopped:
		m.Problem = fmt.Sprintf("%s has no address, because it means %s, which does not run in that network", subject, z.listOwners(m.Claims))
		m.Fix = "start that container"
		if others := m.runningNamesakes(); len(others) > 0 {
			m.Fix += fmt.Sprintf("; %.0f minutes after its removal, the name passes to %s", RemovalGrace.Minutes(), z.listOwners(others))
		}
	case ReasonUnknown:
	}
	return m
}

// runningNamesakes returns the running containers of the same namespace from which the name's owner keeps the name.
func (m Meaning) runningNamesakes() []Claim {
	return slices.DeleteFunc(slices.Clone(m.Namesakes), func(c Claim) bool {
		return !c.Runs() || c.Owner.Namespace != m.Claims[0].Owner.Namespace
	})
}

// recordFix returns the command that points the name to the first running owner of m.Claims, or "" if there is none.
func (z *Zone) recordFix(m Meaning, server string) string {
	i := slices.IndexFunc(m.Claims, Claim.Runs)
	if i < 0 {
		return ""
	}
	var hosts []Host
	for _, a := range z.hostAddrs(HostName(m.Name, m.Network)) {
		hosts = append(hosts, z.hosts.get(a))
	}
	choice := z.owners().ChoiceOf(new(z.hosts.get(m.Claims[i].Addr)), hosts)
	record := strings.ReplaceAll(m.Name, ".", "-") // Only a record of one label takes the place of a container's name.
	where := "on a control node"
	if server != "" {
		where = "on node " + server
	}
	return fmt.Sprintf("to reach %s as %s, type `stellar dns set %s %s.%s%s` %s",
		choice, record, record, m.Name, m.Network, PinFlag(choice.Selector), where)
}

// listOwners names the owners of some claims, and each group of replicas once.
func (z *Zone) listOwners(claims []Claim) string {
	var listed []Claim
	var texts []string
	for _, c := range claims {
		if c.sharesNamesWithAny(listed, z.splits) {
			continue
		}
		text := c.Owner.String()
		hasChosenID := c.Container != "" && NameOf("", c.Container) == c.Container
		if hasChosenID && c.Owner.Name != "" && c.Owner.Name != c.Container {
			text += " with the ID " + c.Container
		}
		if c.presence == stopped && len(claims) > 1 {
			text += " (stopped)"
		}
		listed, texts = append(listed, c), append(texts, text)
	}
	slices.Sort(texts)
	if more := len(texts) - MaxChoices; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(texts[:MaxChoices], ", "), more)
	}
	return strings.Join(texts, ", ")
}
