package zone

import (
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/ipam"
)

// Kind says how a host is attached. It follows from the owner of the host's lease, and is empty for a container of
// containerd to which Stellar has added the interface.
type Kind string

const (
	// KindAttachment is a host that containerd does not know, such as a container of podman or an external service. The
	// first part of its Owner is the name of a CNI network.
	KindAttachment Kind = "attachment"
	// KindDockerBridge is a container in a managed Docker network.
	KindDockerBridge Kind = "docker-bridge"
)

func kindOf(o ipam.Owner) Kind {
	switch {
	case o.Kind == ipam.OwnerCNI:
		return KindAttachment
	case dockerstate.IsBridgeName(o.Interface):
		return KindDockerBridge
	}
	return ""
}
