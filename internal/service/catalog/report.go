package catalog

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"

	"stellar.io/stellar/internal/service/dockerapi"
)

// The limits of one node in one network. A container over a limit is left out entirely, because dropping single labels
// could remove the authentication from its route.
const (
	maxContainerBytes = 64 << 10 // of JSON, most of which is labels
	maxReportBytes    = 3 << 20  // of all containers; a peer's message may have 4 MiB
	maxContainers     = 4096
	maxNamedOmissions = 10
)

// report has one node's containers in one network. It is immutable.
type report struct {
	Containers []entry `json:"containers"` // oldest first
	// Omitted counts the containers that are over a limit, and OmittedNames names up to maxNamedOmissions of them.
	Omitted      int      `json:"omitted,omitempty"`
	OmittedNames []string `json:"omittedNames,omitempty"`
}

type entry struct {
	dockerapi.Container
	Service string `json:"service,omitempty"` // PROJECT/SERVICE, which all replicas share
	Docker  bool   `json:"docker,omitempty"`  // dockerd lists it
	// Stale is set if the container has lost its address while its engine does not answer, as during a boot.
	// merge also sets it for the containers of an unreachable node.
	Stale bool `json:"stale,omitempty"`
}

// newReport applies the limits. Older containers come first, so that a new container cannot displace them.
func newReport(entries []entry) *report {
	slices.SortFunc(entries, func(a, b entry) int { return cmp.Or(a.Created.Compare(b.Created), cmp.Compare(a.ID, b.ID)) })
	r, total := new(report), 0
	for _, e := range entries {
		encoded, err := json.Marshal(e)
		isFull := total+len(encoded) > maxReportBytes || len(r.Containers) == maxContainers
		if err != nil || len(encoded) > maxContainerBytes || isFull {
			if r.Omitted++; r.Omitted <= maxNamedOmissions {
				r.OmittedNames = append(r.OmittedNames, fmt.Sprintf("%.128s", e.Name))
			}
			continue
		}
		total += len(encoded)
		r.Containers = append(r.Containers, e)
	}
	return r
}

// errMalformed is returned for a report that no agent would send. It has no details, which could quote a label.
var errMalformed = errors.New("its report is malformed")

var dockerID = regexp.MustCompile(`^[0-9a-f]{64}$`)

// decodeReport parses a peer's report.
func decodeReport(data []byte) (*report, error) {
	var counted struct{ Containers, OmittedNames []struct{} } // Counting first bounds the memory.
	_ = json.Unmarshal(data, &counted)                        // The second pass finds the errors.
	tooLong := len(counted.Containers) > maxContainers || len(counted.OmittedNames) > maxNamedOmissions
	r := new(report)
	if tooLong || json.Unmarshal(data, r) != nil {
		return nil, errMalformed
	}
	seen := map[string]bool{}
	for _, e := range r.Containers {
		hasOwnID := dockerID.MatchString(e.ID) && !seen[e.ID]
		seen[e.ID] = true
		if !hasOwnID || e.Name == "" || slices.ContainsFunc(e.Ports, invalidPort) {
			return nil, errMalformed
		}
		// One container that cannot be encoded again would break the whole list.
		if encoded, err := json.Marshal(e); err != nil || len(encoded) > maxContainerBytes {
			return nil, errMalformed
		}
	}
	return r, nil
}

func invalidPort(p dockerapi.Port) bool {
	return p.Number == 0 || !slices.Contains([]string{"tcp", "udp", "sctp"}, p.Protocol)
}
