package server

import (
	"context"
	"sync"

	"connectrpc.com/connect"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/wire"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

// Projects manages the networks of compose projects on this node.
type Projects interface {
	// UpProject atomically creates the project's networks or adds this node to them, and returns when containers can
	// attach. It is idempotent, and needs a leader only if something has to change. It fails with api.CodeConflict if
	// the project runs only on other nodes and s.Join is false.
	UpProject(ctx context.Context, s api.ProjectSpec) (api.ProjectUp, error)
	// DownProject removes this node from the given networks, or from all the project's networks if the list is empty.
	// It skips networks in which the node still has containers. A network is deleted when its last node leaves. An
	// unknown project is not an error.
	DownProject(ctx context.Context, name string, networks ...string) (api.ProjectDown, error)
	// CheckProjects returns the error with which UpProject would refuse one of the specs, if it were called for each
	// spec in turn. It changes nothing and needs no leader. UpProject may still fail after a nil result.
	CheckProjects(ctx context.Context, specs []api.ProjectSpec) error
}

func (h networksHandler) UpProject(ctx context.Context, m *stellarv1.NetworksUpProjectRequest) (*stellarv1.NetworksUpProjectResponse, error) {
	s := wire.ToProjectSpec(m)
	for i, n := range s.Networks {
		if given := m.GetNetworks()[i]; n.Subnet.IsValid() != (given.GetSubnet() != "") || n.Gateway.IsValid() != (given.GetGateway() != "") ||
			n.IPRange.IsValid() != (given.GetIpRange() != "") {
			return nil, api.Errorf(api.CodeInvalid, "network %s: malformed subnet, gateway or ip_range", quoted(n.Name))
		}
	}
	up, err := h.backend.UpProject(ctx, s)
	if err == nil && len(up.Added) > 0 {
		h.audit(ctx, "project networks added on request", "project", s.Name, "networks", up.Added)
	}
	return wire.FromProjectUp(up), err
}

func (h networksHandler) CheckProjects(ctx context.Context, m *stellarv1.NetworksCheckProjectsRequest) (*stellarv1.NetworksCheckProjectsResponse, error) {
	return &stellarv1.NetworksCheckProjectsResponse{}, h.backend.CheckProjects(ctx, wire.Each(m.GetProjects(), wire.ToProjectSpec))
}

func (h networksHandler) DownProject(ctx context.Context, m *stellarv1.NetworksDownProjectRequest) (*stellarv1.NetworksDownProjectResponse, error) {
	down, err := h.backend.DownProject(ctx, m.GetName(), m.GetNetworks()...)
	if err == nil && len(down.Left) > 0 {
		h.audit(ctx, "project networks left on request", "project", m.GetName(), "networks", down.Left)
	}
	return wire.FromProjectDown(down), err
}

// Placements records which compose services are assigned to each node.
type Placements interface {
	// Placements returns the placements of all nodes, sorted by project and node. It needs no leader.
	Placements(ctx context.Context) ([]api.Placement, error)
	// ChangePlacement changes which services of a compose project are assigned to this node. The call is idempotent,
	// and returns once the change is on this node's disk. The change reaches the other nodes as soon as there is a
	// leader.
	ChangePlacement(ctx context.Context, c api.PlacementChange) error
}

func (h networksHandler) ListPlacements(ctx context.Context, _ *stellarv1.NetworksListPlacementsRequest) (*stellarv1.NetworksListPlacementsResponse, error) {
	list, err := h.backend.Placements(ctx)
	return &stellarv1.NetworksListPlacementsResponse{Placements: wire.Each(list, wire.FromPlacement)}, err
}

func (h networksHandler) ChangePlacement(ctx context.Context, m *stellarv1.NetworksChangePlacementRequest) (*stellarv1.NetworksChangePlacementResponse, error) {
	return &stellarv1.NetworksChangePlacementResponse{}, h.backend.ChangePlacement(ctx, wire.ToPlacementChange(m))
}

// DockerConverter converts ordinary Docker networks on this node to managed
// networks, and back. It also moves the containers to the converted networks.
type DockerConverter interface {
	// ConvertDocker returns when the conversion is complete, and calls progress for each step on the caller's goroutine.
	// A conversion that has begun continues when ctx ends, and after a restart of the agent. The call is idempotent,
	// and needs no leader.
	ConvertDocker(ctx context.Context, call api.DockerConversion, progress func(api.DockerProgress)) (api.DockerConversionResult, error)
}

type dockerHandler networksHandler

func (h dockerHandler) Convert(ctx context.Context, m *stellarv1.DockerConvertRequest, out *connect.ServerStream[stellarv1.DockerConvertResponse]) error {
	audit := sync.OnceFunc(func() { h.audit(ctx, "conversion of Docker's networks requested", "action", quoted(m.GetAction())) })
	return streaming(ctx, out, func(ctx context.Context) error {
		result, err := h.backend.ConvertDocker(ctx, wire.ToDockerConversion(m), func(p api.DockerProgress) {
			audit()
			// The conversion continues without its caller.
			_ = out.Send(&stellarv1.DockerConvertResponse{Progress: p.Message, Warning: p.IsWarning})
		})
		if err != nil {
			return err
		}
		return out.Send(wire.FromDockerConversionResult(result))
	})
}
