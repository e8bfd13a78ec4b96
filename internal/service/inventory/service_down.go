package inventory

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/internal/service/netmode"
	"stellar.io/stellar/ipam"
)

// maxReplicasNamed is the number of replicas whose state a message gives.
const maxReplicasNamed = 3

// ServiceID tells a service from all others.
type ServiceID struct {
	name      string // see api.ServiceInstance.ServiceName
	namespace string // the containerd namespace of a labelled service; Docker's counts as the default one
	machine   string // the first machine of a compose project, which tells projects of one name apart
}

// FullName returns PROJECT/SERVICE or NAMESPACE/NAME.
func (id ServiceID) FullName() string { return strings.TrimPrefix(id.namespace+"/"+id.name, "/") }

// subject returns the name in findings, events and metrics. It omits a namespace that the user has not chosen.
func (id ServiceID) subject() string {
	if id.namespace == ipam.DefaultNamespace || id.namespace == external.Namespace {
		return id.name
	}
	return id.FullName()
}

// Service is a service with its replicas.
type Service struct {
	ServiceID
	Replicas []*api.ServiceInstance
}

// Find returns the services that a name may mean. The name is a label's value, a compose service or an external
// service, alone or in the form of FullName. As in DNS, a service on this node takes precedence.
func Find(name string, list api.ServiceList, placements []api.Placement) []Service {
	named := slices.DeleteFunc(Replicas(list), func(s api.ServiceInstance) bool {
		names := []string{s.Service, s.Project + "/" + s.Service, s.ServiceLabel, namespaceOf(s) + "/" + s.ServiceLabel}
		return !slices.ContainsFunc(names, func(other string) bool { return strings.EqualFold(other, name) })
	})
	services := group(named, placements)
	local := slices.DeleteFunc(slices.Clone(services), func(s Service) bool { return !s.has(isLocal) })
	if len(local) > 0 {
		return local
	}
	return services
}

func namespaceOf(s api.ServiceInstance) string {
	return zone.NamespaceOf(s.Namespace + "/" + s.Container)
}

// group returns the services of the instances, in the order of their first replicas. The replicas point into items.
func group(items []api.ServiceInstance, placements []api.Placement) (services []Service) {
	firstMachines := map[[2]string]string{} // by node and project
	index := map[ServiceID]int{}
	for i, s := range items {
		id := ServiceID{name: s.ServiceName()}
		if s.ServiceLabel != "" {
			id.namespace = namespaceOf(s)
		} else {
			key := [2]string{s.Node, s.Project}
			if _, isKnown := firstMachines[key]; !isKnown {
				firstMachines[key] = project.On(s.Node, s.Project, placements).Members()[0]
			}
			id.machine = firstMachines[key]
		}
		if _, isListed := index[id]; !isListed {
			index[id] = len(services)
			services = append(services, Service{ServiceID: id})
		}
		services[index[id]].Replicas = append(services[index[id]].Replicas, &items[i])
	}
	return services
}

// ready returns the number of replicas that can serve clients.
func (s Service) ready() (n int) {
	for _, r := range s.Replicas {
		if r.Readiness.Serves() {
			n++
		}
	}
	return n
}

func (s Service) has(match func(*api.ServiceInstance) bool) bool {
	return slices.ContainsFunc(s.Replicas, match)
}

// shouldServe reports whether clients may expect an answer from a replica. They do not from a finished job, or from a
// compose service that its user has stopped. The label stellar.io/service says that a container is meant to run.
func shouldServe(r *api.ServiceInstance) bool {
	heldByUser := []api.ServiceState{api.ServiceStopped, api.ServicePaused, api.ServiceCreated, api.ServiceAbsent}
	if r.Project != "" && slices.Contains(heldByUser, r.State) {
		return false
	}
	return r.Readiness != api.ReplicaFinished && r.Readiness != api.ReplicaStray
}

func isLocal(r *api.ServiceInstance) bool { return r.Local }

func isUnreachable(r *api.ServiceInstance) bool { return r.Readiness == api.ReplicaUnreachable }

func isUnknown(r *api.ServiceInstance) bool { return r.Readiness == api.ReplicaUnknown }

// markDown gives one replica the finding service-down if the service is known to have no ready replica. It adds nothing
// to another finding, which is then the cause.
func (s Service) markDown() {
	isExplainedOrOpen := func(r *api.ServiceInstance) bool {
		return r.Problem != nil || r.Readiness == api.ReplicaStarting || isUnknown(r)
	}
	if s.ready() > 0 || !s.has(shouldServe) || s.has(isExplainedOrOpen) {
		return
	}
	// The fix is for a replica on a machine that answers, if there is one.
	i := slices.IndexFunc(s.Replicas, func(r *api.ServiceInstance) bool { return shouldServe(r) && !isUnreachable(r) })
	if i < 0 {
		i = slices.IndexFunc(s.Replicas, shouldServe)
	}
	r := s.Replicas[i]
	r.Problem = &api.CheckFinding{
		Node: r.Node, Code: cause.ServiceDown, Severity: api.SeverityError, Subject: s.subject(),
		Message: "the service " + s.subject() + " has no ready replica: " + s.WhyNotReady(),
		Mend:    hint.Checked(replicaFix(*r)),
	}
}

// WhyNotReady gives the reasons of the first replicas that are not ready. It returns "" if all are ready.
func (s Service) WhyNotReady() string {
	var reasons []string
	for _, r := range s.Replicas {
		if !r.Readiness.Serves() {
			reasons = append(reasons, fmt.Sprintf("%s on %s %s", cmp.Or(r.Name, r.Service), r.Node, whyNotReady(*r)))
		}
	}
	if more := len(reasons) - maxReplicasNamed; more > 0 {
		reasons = append(reasons[:maxReplicasNamed], fmt.Sprintf("and %d more", more))
	}
	return strings.Join(reasons, "; ")
}

// whyNotReady continues a sentence whose subject is a replica that is not ready.
func whyNotReady(r api.ServiceInstance) string {
	switch r.Readiness {
	case api.ReplicaProbeFails:
		if r.State == api.ServiceUnknown || r.Reason == "" {
			return "fails its probe"
		}
		return "fails its probe: " + strings.TrimPrefix(r.Reason, api.NotReadyPrefix)
	case api.ReplicaNoAddress:
		return "has no address"
	case api.ReplicaStray:
		return "is a stray copy"
	case api.ReplicaUnreachable:
		return "is unreachable"
	case api.ReplicaUnknown:
		return "is in an unknown state: " + r.Reason
	case api.ReplicaNotRunning, api.ReplicaFinished:
		return whyNotRunning(r)
	default:
		return "is " + string(r.Readiness)
	}
}

func whyNotRunning(r api.ServiceInstance) string {
	switch r.State {
	case api.ServiceCrashed:
		return "has crashed" + exitText(r)
	case api.ServiceRestarting:
		return "keeps restarting" + exitText(r)
	case api.ServiceCompleted:
		return "has exited with code 0"
	case api.ServiceAbsent:
		return "has no container"
	default:
		return "is stopped"
	}
}

// replicaFix returns the fix for a replica that is not ready.
func replicaFix(r api.ServiceInstance) string {
	onNode := "on node " + r.Node
	switch {
	case r.Readiness == api.ReplicaUnreachable:
		return cause.FixPeer(r.Node)
	case r.State == api.ServiceUnknown:
		return cause.FixPeerAgent(r.Node)
	case r.Project != "" && (r.State == api.ServiceAbsent || r.State == api.ServiceCreated):
		return composeUpFix(r)
	case r.Readiness == api.ReplicaNoAddress:
		return onNode + ", this shows the reason: stellar ps -o wide"
	case r.Readiness == api.ReplicaPaused:
		return onNode + ": " + netmode.UnpauseCommand(r)
	case r.Readiness == api.ReplicaProbeFails:
		return onNode + ", repair the program in the container " + r.Name + ", or correct its label stellar.io/ready"
	case r.Project != "" && r.State == api.ServiceStopped:
		return onNode + ": " + netmode.StartCommand(r)
	case r.Readiness == api.ReplicaNotRunning && r.State != api.ServiceRestarting:
		return onNode + ", start the container, or delete it if you no longer need it: " + netmode.StartCommand(r)
	case netmode.IsOfCtr(r):
		return onNode + ", repair the program in the container " + r.Name
	}
	return onNode + ": " + engineCommand(r, "logs --tail 50")
}

func composeUpFix(r api.ServiceInstance) string {
	return "on node " + r.Node + ", in the project's folder: stellar compose up -d " + shellescape.Quote(r.Service)
}
