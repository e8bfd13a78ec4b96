package portadmin

import (
	"fmt"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/service"
	"stellar.io/stellar/ipam"
)

// maxNamesakes is the maximum number of containers that a warning offers as targets.
const maxNamesakes = 4

// withNamesakes sets f.Warning if unrelated containers have the name of f's target. added says whether the port is
// stored, so that it must be removed before it gets another target.
func (b *Backend) withNamesakes(p *service.Parts, f api.PortForward, added bool) api.PortForward {
	var inventory zone.Inventory
	local := p.LocalNames()
	p.View(func(s *ipam.State) { inventory = zone.InventoryOf(s, b.ID, local) })
	if f.Warning = problem(f, f.Node, namesakeFinding(f, inventory.Namesakes(f.Target, f.Network), added)); f.Warning != nil {
		f.Warning.Severity = api.SeverityWarning
	}
	return f
}

// namesakeFinding offers a command for each of the containers. It returns the zero finding if there are none.
func namesakeFinding(f api.PortForward, all []zone.Namesake, added bool) cause.Finding {
	if len(all) == 0 {
		return cause.Finding{}
	}
	var containers, fixes []string
	for _, n := range all[:min(len(all), maxNamesakes)] {
		containers = append(containers, n.String())
		fix, unique := "for "+n.String()+", type", f
		if unique.Target = n.UniqueName; n.UniqueName == "" {
			unique.Target = strings.ToLower(n.Container + "-" + n.Node)
			fix = fmt.Sprintf("for %s, recreate it with the label stellar.io/aliases=%s, and type", n, unique.Target)
		}
		command := AddCommand(unique)
		if added {
			command = fmt.Sprintf("stellar port rm %s --node %s && %s", f.Listen(), f.Node, command)
		}
		fixes = append(fixes, fix+" `"+command+"`")
	}
	if more := len(all) - maxNamesakes; more > 0 {
		containers = append(containers, fmt.Sprintf("%d more", more))
	}
	return cause.Finding{
		Code:    cause.NameShared,
		Message: fmt.Sprintf("unrelated containers are called %s, and the port can lead to any of them: %s", f.Target, strings.Join(containers, ", ")),
		Mend:    strings.Join(fixes, "; or "),
	}
}
