package check

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/plural"
)

const (
	// affectedIntro separates the message of a merged finding from its list of containers or routes.
	affectedIntro = "; this affects "
	// maxAffected is the maximum number of containers or routes that a merged finding lists by name.
	maxAffected = 20
)

// causeKey is equal for findings that have the same cause, and differ only in the affected container or route.
type causeKey struct {
	code, severity string
	noun           string // "container", "port" or "route"
	reason         string // distinguishes causes that have the same code and fix
	fix            string // the fix for the whole group
	takesNames     bool   // the containers' names must be appended to the fix
}

// nameOf returns the name that users know for a finding's subject.
func (f Facts) nameOf(subject string) string { return cmp.Or(f.Names[subject], subject) }

// causeOf returns the key by which a finding is merged with others. ok is false if the finding always stands alone.
func (f Facts) causeOf(found api.CheckFinding) (key causeKey, ok bool) {
	key = causeKey{code: found.Code, severity: found.Severity, noun: "container", fix: found.Mend}
	if found.Mend == cause.FixEndpoint(found.Subject) {
		key.fix = cause.FixEndpoint("--all")
	} else if engine, restarts := strings.CutSuffix(found.Mend, " restart "+f.nameOf(found.Subject)); restarts {
		key.fix, key.takesNames = engine+" restart", true
	}
	switch found.Code {
	case cause.Endpoint, cause.Sidecar, cause.ContainerResolver, cause.IPv6Container, cause.DefaultRoute:
		// These messages name the container before the first colon, and give the reason after it.
		_, key.reason, _ = strings.Cut(found.Message, ": ")
		return key, true
	case cause.PortForward:
		key.noun = "port"
		_, key.reason, _ = strings.Cut(found.Message, ": ") // The text before the colon names the port.
		return key, true
	case cause.RouteMissing:
		key.noun = "route"
		return key, true
	case cause.Guard, cause.DNSUnreachable, cause.Neighbour:
		// These findings can be about a container, a node or a firewall table. Merge only those about a container,
		// which are recognizable by a subject of the form NAMESPACE/ID.
		return key, strings.Contains(found.Subject, "/")
	case cause.HostLinkDown, cause.HostLinkBridge, cause.HostRoute, cause.ContainerLinkDown, cause.ContainerAddress, cause.ContainerMAC,
		cause.ContainerRoute, cause.ContainerNeighbour, cause.ContainerDNS, cause.ContainerFilter, cause.DockerIgnored:
		return key, true
	}
	return key, false
}

// mergeByCause merges findings that have the same cause. It keeps the first finding of each group, and appends the
// affected containers or routes to its message. The order of the findings is preserved.
func (f Facts) mergeByCause(found []api.CheckFinding) (merged []api.CheckFinding) {
	affected, reported := map[causeKey][]string{}, map[causeKey]bool{}
	for _, finding := range found {
		if key, ok := f.causeOf(finding); ok {
			affected[key] = appendOnce(affected[key], f.nameOf(finding.Subject))
		}
	}
	for _, finding := range found {
		key, ok := f.causeOf(finding)
		switch names := affected[key]; {
		case !ok || len(names) == 1:
		case reported[key]:
			continue
		default:
			reported[key] = true
			slices.Sort(names)
			finding.Message, finding.Mend = finding.Message+listAffected(key.noun, names), key.fix
			if key.takesNames {
				finding.Mend += " " + strings.Join(names, " ")
			}
		}
		merged = append(merged, finding)
	}
	return merged
}

// listAffected returns the end of a message, such as "; this affects 2 containers: db, web".
func listAffected(noun string, names []string) string {
	list := strings.Join(names[:min(len(names), maxAffected)], ", ")
	if len(names) > maxAffected {
		list += ", …"
	}
	return fmt.Sprintf("%s%s: %s", affectedIntro, plural.Count(len(names), noun), list)
}

// affectedBy returns the names that listAffected has added to a finding. It parses the message, because findings also
// arrive from other nodes, and the API has no field for the list.
func affectedBy(f api.CheckFinding) []string {
	_, countAndList, _ := strings.Cut(f.Message, affectedIntro)
	_, list, found := strings.Cut(countAndList, ": ")
	if !found {
		return nil
	}
	return strings.Split(list, ", ")
}

// clusterWideCauses are problems of the cluster's state, which is the same on every node.
var clusterWideCauses = []string{cause.NameShared, cause.NameShadowed, cause.ServiceCopies}

// sharedCauses are problems of one node, port or network that several nodes can notice.
var sharedCauses = []string{
	cause.PeerUnreachable, cause.AgentDown, cause.NoLeader, cause.Clock, cause.AllowFrom, cause.Router, cause.WireGuard, cause.PortForward, cause.PortSilent,
	cause.PortPin,
}

// MergeAcross keeps one finding for each cause that several nodes have reported. Unless the cause is cluster-wide, the
// message names the other reporting nodes.
func MergeAcross(found []api.CheckFinding) (merged []api.CheckFinding) {
	reporters := map[int][]string{}
	for _, f := range found {
		i := slices.IndexFunc(merged, func(o api.CheckFinding) bool {
			sameCause := o.Code == f.Code && o.Subject == f.Subject && o.Mend == f.Mend
			return sameCause && o.Severity == f.Severity && o.Node != f.Node
		})
		switch {
		case i >= 0 && slices.Contains(clusterWideCauses, f.Code):
		case i >= 0 && slices.Contains(sharedCauses, f.Code):
			reporters[i] = appendOnce(reporters[i], f.Node)
		default:
			merged = append(merged, f)
		}
	}
	for i, nodes := range reporters {
		merged[i].Message += "; also found on " + strings.Join(nodes, ", ")
	}
	return merged
}
