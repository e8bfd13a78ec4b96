package agent

import (
	"context"
	"net/netip"

	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/ipam"
)

// oneNetwork implements Networks for a node that has only the default network, and no Docker networks. Other
// fakes embed it, and replace what their tests change.
type oneNetwork struct{}

func (oneNetwork) Names() []string                                  { return []string{ipam.DefaultNetwork} }
func (oneNetwork) Admits(string, string) bool                       { return true }
func (oneNetwork) Gone(netip.Addr) bool                             { return false }
func (oneNetwork) Internal(string) bool                             { return false }
func (oneNetwork) Fingerprints() map[string]string                  { return nil }
func (oneNetwork) PlaceService(workload.Container) workload.Verdict { return workload.Placed }

func (oneNetwork) ManagedNetwork(string) (string, error)                            { return "", nil }
func (oneNetwork) ConnectedNetwork(context.Context, string, string) (string, error) { return "", nil }
func (oneNetwork) Connections() map[string]string                                   { return nil }
func (oneNetwork) NamesInterfacesEth(string) bool                                   { return false }
func (oneNetwork) HasDockerNetworks() bool                                          { return false }
func (oneNetwork) DockerNetworkName(context.Context, string) (string, error)        { return "", nil }
