package check

import (
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/internal/project/record"
)

// serviceCopies reports the services that run both on this node and on another node, probably by accident.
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

// copiesOf warns about accidental copies of a compose service. It detects two cases:
//   - Several nodes run the service, each with its own volume. This is accepted if the user explicitly started the
//     service by name on every node.
//   - Two agents have concurrently recorded that they own the service.
func (j *judgement) copiesOf(own api.Placement, service string) {
	copies := project.Of(own, j.f.Placements).CopiesOf(service)
	var detail string
	switch {
	case len(copies.Nodes) > 1 && copies.KeepData && len(copies.Unnamed) > 0:
		detail = "each copy with its own volume"
	case copies.UnnamedRecords > 1 && slices.Contains(j.f.Adopted, record.Service{Project: own.Project, Name: service}):
		detail = "and each of these machines has recorded it as its own"
	default:
		return
	}
	j.warn(cause.ServiceCopies, own.Project+"/"+service,
		fmt.Sprintf("the service %s of project %s runs on %s, %s", service, own.Project, strings.Join(copies.Nodes, " and "), detail),
		"in the project's folder, on the machine whose copy is not wanted: stellar compose down "+service)
}
