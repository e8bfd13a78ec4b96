package check

import (
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/internal/base/cause"
)

// serviceCopies mentions a service with a volume that runs on this node and on another, unless the user has named
// it on each. The copies share a name but not their data.
func (j *judgement) serviceCopies() {
	for _, own := range j.f.Placements {
		if !own.Local {
			continue
		}
		for _, service := range own.Running {
			var nodes, unnamed []string
			hasVolume := false
			for _, p := range j.f.Placements {
				shared := own.Up && p.Up || slices.ContainsFunc(p.Networks, func(n string) bool { return slices.Contains(own.Networks, n) })
				if p.Project != own.Project || !shared || !slices.Contains(p.Running, service) {
					continue
				}
				if nodes, hasVolume = append(nodes, p.Node), hasVolume || slices.Contains(p.Volumes, service); !slices.Contains(p.Named, service) {
					unnamed = append(unnamed, p.Node)
				}
			}
			if len(nodes) > 1 && hasVolume && len(unnamed) > 0 {
				j.warn(cause.ServiceCopies, own.Project+"/"+service,
					fmt.Sprintf("the service %s of project %s runs on %s, each copy with its own volume", service, own.Project, strings.Join(nodes, " and ")),
					fmt.Sprintf("in the project's folder, on the machine whose copy is not wanted: stellar compose down %s; to keep all copies, on %s: stellar compose up -d %[1]s",
						service, strings.Join(unnamed, " and ")))
			}
		}
	}
}
