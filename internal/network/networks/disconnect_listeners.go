package networks

import (
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/api"
)

// restartNotices returns a warning if a disconnection takes away an address on which a server listens. Such a server
// refuses its neighbours until it has bound another address. Call it before the agent removes the interfaces.
func (b *Backend) restartNotices(call api.DockerDisconnection) []string {
	p, err := b.Parts()
	if err != nil || p.ListeningOnLease == nil {
		return nil
	}
	var names []string
	for dockerNetwork, network := range b.Docker.Connections() {
		isNamed := slices.ContainsFunc(call.Networks, func(spec api.DockerNetworkSpec) bool { return spec.Name == dockerNetwork })
		if isNamed || len(call.Networks) == 0 {
			names = append(names, p.ListeningOnLease(network)...)
		}
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	names = slices.Compact(names)
	return []string{fmt.Sprintf("programs in %s listen on a Stellar address, and stop answering when it is removed; after the disconnect, type: docker restart %s",
		strings.Join(names, ", "), strings.Join(names, " "))}
}
