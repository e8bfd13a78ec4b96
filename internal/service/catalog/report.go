package catalog

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"

	"stellar.io/stellar/internal/service/dockerapi"
)

// These limits apply to one node's report for one network. A container that exceeds a limit is omitted entirely,
// because dropping individual labels could remove the authentication from the container's proxy route.
const (
	maxContainerBytes = 64 << 10 // the JSON size of one container, which is mostly labels
	maxReportBytes    = 3 << 20  // the JSON size of all containers; a peer message is limited to 4 MiB
	maxContainers     = 4096
	maxNamedOmissions = 10
)

// report lists one node's containers in one network. It is immutable.
type report struct {
	Containers []entry `json:"containers"` // oldest first
	// Omitted is the number of containers left out because of a size limit. OmittedNames lists up to maxNamedOmissions
	// of these containers.
	Omitted      int      `json:"omitted,omitempty"`
	OmittedNames []string `json:"omittedNames,omitempty"`
	// LeftOut lists the node's containers that have proxy labels but are not part of this report.
	LeftOut []leftOut `json:"leftOut,omitempty"`
	// LacksTraefik is true if no Traefik of the node reads labels. An older agent never sets the field, and ignores it.
	LacksTraefik bool `json:"lacksTraefik,omitempty"`
}

type entry struct {
	dockerapi.Container
	Service string `json:"service,omitempty"` // PROJECT/SERVICE, which all replicas share
	Docker  bool   `json:"docker,omitempty"`  // Docker manages the container
	// Aliases holds the container's DNS names besides its name and its service, sorted. The socket does not list them.
	Aliases []string `json:"aliases,omitempty"`
	// Stale marks a container that is probably unreachable, for one of two reasons:
	//   - The container's node is unreachable.
	//   - The entry was copied from an older report because Docker or containerd is not answering, but the agent knows
	//     that the container's address is no longer attached. This happens during a boot.
	//
	// A stale container is hidden from proxies if its service has a working replica.
	Stale bool `json:"stale,omitempty"`
}

// newReport builds a report from the entries that fit within the size limits. Older containers take priority, so that a
// new container cannot displace them.
func newReport(entries []entry) *report {
	slices.SortFunc(entries, func(a, b entry) int { return cmp.Or(a.Created.Compare(b.Created), cmp.Compare(a.ID, b.ID)) })
	r, total := new(report), 0
	for _, e := range entries {
		encoded, err := json.Marshal(e)
		isFull := total+len(encoded) > maxReportBytes || len(r.Containers) == maxContainers
		if err != nil || len(encoded) > maxContainerBytes || isFull {
			r.Omitted++
			if r.Omitted <= maxNamedOmissions {
				r.OmittedNames = append(r.OmittedNames, fmt.Sprintf("%.128s", e.Name))
			}
			continue
		}
		total += len(encoded)
		r.Containers = append(r.Containers, e)
	}
	return r
}

// errMalformed is returned for a report that a correct agent would never send. The error omits details, because they
// could reveal a secret in a label.
var errMalformed = errors.New("its report is malformed")

var dockerID = regexp.MustCompile(`^[0-9a-f]{64}$`)

// decodeReport parses a peer's report.
func decodeReport(data []byte) (*report, error) {
	// Count the elements before decoding them, so that an oversized report cannot exhaust memory.
	var counted struct{ Containers, OmittedNames, LeftOut []struct{} }
	_ = json.Unmarshal(data, &counted) // The second Unmarshal below detects any error.
	tooLong := len(counted.Containers) > maxContainers || len(counted.OmittedNames) > maxNamedOmissions || len(counted.LeftOut) > maxLeftOut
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
		// Reject a container that cannot be encoded as JSON again, because it would break the whole served list.
		if encoded, err := json.Marshal(e); err != nil || len(encoded) > maxContainerBytes {
			return nil, errMalformed
		}
	}
	// Drop any Docker addresses, because they are valid only on the peer's machine. Here, Docker may have given the
	// same address to an unrelated container.
	return r.withoutDockerAddresses(), nil
}

// withoutDockerAddresses returns a copy of the report in which the containers have only Stellar's addresses.
func (r *report) withoutDockerAddresses() *report {
	stripped := *r
	stripped.Containers = slices.Clone(r.Containers)
	for i := range stripped.Containers {
		stripped.Containers[i].DockerAddress = netip.Prefix{}
	}
	return &stripped
}

func invalidPort(p dockerapi.Port) bool {
	return p.Number == 0 || !slices.Contains([]string{"tcp", "udp", "sctp"}, p.Protocol)
}
