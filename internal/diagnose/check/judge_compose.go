package check

import (
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/engine/compose/projectfile"
)

// serviceCopies reports each service that runs on this node and on another, if the user may not have meant that.
func (j *judgement) serviceCopies() {
	for _, own := range j.f.Placements {
		if !own.Local {
			continue
		}
		for _, service := range own.Running {
			j.copiesOf(own, service)
		}
	}
}

// copiesOf reports copies that share a name but not their data, unless the user has named the service on each node.
// It also reports a service without data that two agents have recorded before either heard of the other.
func (j *judgement) copiesOf(own api.Placement, service string) {
	var nodes, unnamed []string
	hasVolume, unnamedRecords := false, 0
	for _, p := range j.f.Placements {
		shared := own.Up && p.Up || slices.ContainsFunc(p.Networks, func(n string) bool { return slices.Contains(own.Networks, n) })
		if p.Project != own.Project || !shared || !slices.Contains(p.Running, service) {
			continue
		}
		nodes, hasVolume = append(nodes, p.Node), hasVolume || slices.Contains(p.Volumes, service)
		if slices.Contains(p.Named, service) {
			continue
		}
		unnamed = append(unnamed, p.Node)
		if slices.Contains(p.Services, service) {
			unnamedRecords++
		}
	}
	var detail string
	switch {
	case len(nodes) > 1 && hasVolume && len(unnamed) > 0:
		detail = "each copy with its own volume"
	case unnamedRecords > 1 && slices.Contains(j.f.Adopted, projectfile.Service{Project: own.Project, Name: service}):
		detail = "and each of these machines has recorded it as its own"
	default:
		return
	}
	j.warn(cause.ServiceCopies, own.Project+"/"+service,
		fmt.Sprintf("the service %s of project %s runs on %s, %s", service, own.Project, strings.Join(nodes, " and "), detail),
		fmt.Sprintf("in the project's folder, on the machine whose copy is not wanted: stellar compose down %s; to keep all copies, on %s: stellar compose up -d %[1]s",
			service, strings.Join(unnamed, " and ")))
}
