package docker

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"al.essio.dev/pkg/shellescape"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/engine/compose"
	"stellar.io/stellar/internal/project"
)

// AdviseProfiles corrects the fixes for a service that runs on several machines because it has no profile, in a project
// whose other services are placed by profiles. To remove the second copy is not enough there, because the next plain
// `docker compose up` starts that copy again. `docker` is the path of the docker program, or "" if Docker is not installed.
func AdviseProfiles(ctx context.Context, cl *client.Client, docker string, report *api.CheckReport) {
	if docker == "" || reportsDockerDown(*report) {
		return
	}
	all, _ := cl.Placements(ctx) // Without placements, the agent's fixes stay.
	for _, own := range all {
		if !own.Local {
			continue
		}
		read := func() map[string]compose.ServiceConfig {
			ctx, cancel := context.WithTimeout(ctx, 2*engine.CallTimeout)
			defer cancel()
			containers, _ := projectContainers(ctx, docker, own.Project)
			if len(containers) == 0 {
				return nil
			}
			services, _ := readServices(ctx, docker, own, containers[0]) // Without the files, the agent's fixes stay.
			return services
		}
		machines := append([]api.Placement{own}, project.Of(own, all).Peers()...)
		splitProject{machines: machines, services: sync.OnceValue(read)}.adviseProfiles(report)
	}
}

// splitProject is a compose project with all its machines.
type splitProject struct {
	machines []api.Placement
	services func() map[string]compose.ServiceConfig // reads the compose files on its first call
}

func (p splitProject) adviseProfiles(report *api.CheckReport) {
	name := p.machines[0].Project
	for i, f := range report.Items {
		service, isOwn := strings.CutPrefix(f.Subject, name+"/")
		isSecondCopy := f.Code == cause.ServiceStray || f.Code == cause.ServiceCopies
		if !isOwn || !isSecondCopy {
			continue
		}
		var unwanted string // With service-copies, only the user knows which copy has the data.
		if f.Code == cause.ServiceStray {
			unwanted = f.Node
		}
		if fix := p.profileFix(service, unwanted); fix != "" {
			report.Items[i].Message += "; " + withoutProfile
			report.Items[i].Mend = fix
		}
	}
	for _, m := range p.machines {
		for _, service := range m.Running {
			i := slices.Index(report.Advice, cause.ReplicaAdvice(name, service, m.Node))
			if i < 0 {
				continue
			}
			if fix := p.profileFix(service, m.Node); fix != "" {
				report.Advice[i] = fmt.Sprintf("the service %s of project %s also runs on %s; %s; to run it once, %s", service, name, m.Node, withoutProfile, fix)
			}
		}
	}
}

const withoutProfile = "the service has no profile, so `docker compose up` starts it on every machine"

// profileFix returns the fix that leaves one copy of a service, or "" if a profile is not the remedy. unwanted is the node
// whose copy must go, or "" if that is unknown.
func (p splitProject) profileFix(service, unwanted string) string {
	if config, exists := p.services()[service]; !exists || len(config.Profiles) > 0 {
		return ""
	}
	profiles := map[string]string{} // by the nodes that could keep the service
	for _, m := range p.machines {
		if profile := p.profileOf(m); profile != "" && m.Node != unwanted && slices.Contains(m.Running, service) {
			profiles[m.Node] = profile
		}
	}
	var choices []string
	for _, node := range slices.Sorted(maps.Keys(profiles)) {
		choices = append(choices, fmt.Sprintf("`profiles: [%s]` to keep it on %s", profiles[node], node))
	}
	if len(choices) == 0 {
		return ""
	}
	where := "the other machine"
	if unwanted != "" {
		where = "node " + unwanted
	}
	return fmt.Sprintf("in the compose file of each machine, give the service %s the setting %s; then on %s, in the project's folder: stellar compose down %s",
		service, strings.Join(choices, ", or "), where, shellescape.Quote(service))
}

// profileOf returns a profile that only the services of the given machine have, or "".
func (p splitProject) profileOf(machine api.Placement) string {
	var own, others []string
	for _, m := range p.machines {
		for _, service := range m.Services {
			if m.Node == machine.Node {
				own = append(own, p.services()[service].Profiles...)
			} else {
				others = append(others, p.services()[service].Profiles...)
			}
		}
	}
	if len(others) == 0 {
		return "" // The profiles only switch optional services on.
	}
	if i := slices.IndexFunc(own, func(profile string) bool { return !slices.Contains(others, profile) }); i >= 0 {
		return own[i]
	}
	return ""
}
