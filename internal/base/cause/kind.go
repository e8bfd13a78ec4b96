package cause

import "slices"

// Kind holds the properties of a code or a status check. Severity, message and fix are not among them, because they
// depend on the facts of each finding.
type Kind struct {
	Code  string
	Scope Scope
	// Noun names the subjects, such as "container". If Noun is set, a node merges the findings that have one fix.
	Noun   string
	Traits Traits
	// Report applies if the code is the name of a status check.
	Report Report
	// Meaning is the row of docs/causes.md, in Markdown. It names a remedy only if the findings' fixes lack that remedy.
	// The prefix "Status check: " puts the row into the page's second table.
	Meaning string
}

// Scope says which nodes can notice a cause, and so how `stellar check --all-nodes` merges their equal findings.
type Scope int

// The scopes of causes.
const (
	OneNode      Scope = iota // Each node's finding is a problem of its own.
	SeveralNodes              // One finding remains, and names the other nodes that have noticed the problem.
	Cluster                   // One finding remains. The problem is in the replicated state, which all nodes share.
)

// Traits is a set of properties of a cause.
type Traits uint

// The traits of causes.
const (
	// Local marks a fault that keeps containers from reaching their own host, and so explains every failed probe.
	Local Traits = 1 << iota
	// OnPath marks a fault that can explain a failed probe to any other node.
	OnPath
	// Transient marks a cause that can appear briefly while a node starts or resumes, or while a change propagates.
	// `stellar check` waits some seconds for its end.
	Transient
	// MixedSubjects marks a cause whose subject can also be a node or a firewall table. Only its findings about
	// containers are merged.
	MixedSubjects
	// BeforeStart marks a status check whose error is a finding even while the node is not up.
	BeforeStart
	// KeepsReady marks a status check in spite of whose error the node attaches containers. /readyz and
	// `stellar wait ready` ignore the check.
	KeepsReady
	// NormalAfterJoin marks a status check that may fail for some seconds after a node has joined.
	NormalAfterJoin
)

// Report says how `stellar check` reports a status check that is not OK.
type Report int

// The ways to report a status check.
const (
	IfError   Report = iota // Only the state ERR is a finding, whose subject is the check's name.
	AsWarning               // The check is a warning about the node.
	AsError                 // The check is an error of the node, even in the state WARN.
	Never                   // `stellar check` finds the causes by itself, in more detail.
)

// KindOf returns the row of a code or a status check. It returns the zero Kind for a code of another release.
func KindOf(code string) Kind {
	if i := indexOf(code); i >= 0 {
		return Kinds[i]
	}
	return Kind{}
}

// Is reports whether the kind has any of the traits.
func (k Kind) Is(traits Traits) bool { return k.Traits&traits != 0 }

// Codes returns the codes that have any of the traits.
func Codes(traits Traits) (codes []string) {
	for _, k := range Kinds {
		if k.Is(traits) {
			codes = append(codes, k.Code)
		}
	}
	return codes
}

// Place returns the rank of a code in the output. An unknown code comes last.
func Place(code string) int {
	last := indexOf(lastRanked) + 1
	if i := indexOf(code); i >= 0 {
		return min(i, last)
	}
	return last
}

func indexOf(code string) int {
	return slices.IndexFunc(Kinds, func(k Kind) bool { return k.Code == code })
}
