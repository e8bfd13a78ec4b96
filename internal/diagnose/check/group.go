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

// maxAffected is the maximum number of containers or routes that a message lists by name.
const maxAffected = 20

// causeKey is equal for findings that have the same cause, and differ only in the affected container or route.
type causeKey struct {
	code, severity string
	noun           string // "container", "port" or "route"
	origin         string // distinguishes causes that have the same code and fix
	fix            string // the fix for the whole group
	takesNames     bool   // the containers' names must be appended to the fix
}

// nameOf returns the name that users know for a finding's subject.
func (f Facts) nameOf(subject string) string { return cmp.Or(f.Names[subject], subject) }

// commandFor returns a fix that applies a command to a container. If findings with that fix are merged, the command gets the
// names of all their containers.
func (j *judgement) commandFor(command, container string) string {
	j.listCommands = appendOnce(j.listCommands, command)
	return command + " " + container
}

// causeOf returns the key by which a finding is merged with others. ok is false if the finding always stands alone.
func (j *judgement) causeOf(found api.CheckFinding) (key causeKey, ok bool) {
	kind := cause.KindOf(found.Code)
	key = causeKey{code: found.Code, severity: found.Severity, noun: kind.Noun, origin: found.Origin, fix: found.Mend}
	if found.Mend == cause.FixEndpoint(found.Subject) {
		key.fix = cause.FixEndpoint("--all")
	}
	for _, command := range j.listCommands {
		if found.Mend == command+" "+j.f.nameOf(found.Subject) {
			key.fix, key.takesNames = command, true
		}
	}
	if kind.Is(cause.MixedSubjects) {
		return key, strings.Contains(found.Subject, "/") // A container's subject has the form NAMESPACE/ID.
	}
	return key, kind.Noun != ""
}

// mergeByCause merges findings that have the same cause. It keeps the first finding of each group, and appends the
// affected containers or routes to its message. The order of the findings is preserved.
func (j *judgement) mergeByCause(found []api.CheckFinding) (merged []api.CheckFinding) {
	affected, reported := map[causeKey][]string{}, map[causeKey]bool{}
	for _, finding := range found {
		if key, ok := j.causeOf(finding); ok {
			affected[key] = appendOnce(affected[key], j.f.nameOf(finding.Subject))
		}
	}
	for _, finding := range found {
		key, ok := j.causeOf(finding)
		switch names := affected[key]; {
		case !ok || len(names) == 1:
		case reported[key]:
			continue
		default:
			reported[key] = true
			slices.Sort(names)
			finding = affecting(finding, key.noun, names)
			finding.Mend = key.fix
			if key.takesNames {
				finding.Mend += " " + strings.Join(names, " ")
			}
		}
		merged = append(merged, finding)
	}
	return merged
}

// affecting returns a finding that covers the named objects. Its message ends as in "; this affects 2 containers: db, web".
func affecting(f api.CheckFinding, noun string, names []string) api.CheckFinding {
	list := strings.Join(names[:min(len(names), maxAffected)], ", ")
	if len(names) > maxAffected {
		list += ", …"
	}
	f.Message += fmt.Sprintf("; this affects %s: %s", plural.Count(len(names), noun), list)
	f.Affected = strings.Join(names, ",")
	return f
}

// affectedBy returns the names of the objects that a finding covers.
func affectedBy(f api.CheckFinding) []string {
	return strings.FieldsFunc(f.Affected, func(r rune) bool { return r == ',' })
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
		switch scope := cause.KindOf(f.Code).Scope; {
		case i >= 0 && scope == cause.Cluster:
		case i >= 0 && scope == cause.SeveralNodes:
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
