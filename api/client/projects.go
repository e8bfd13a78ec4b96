package client

import (
	"context"

	"connectrpc.com/connect"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/wire"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

// UpProject creates the networks of a compose project, or adds this node to them if they exist; see server.Projects.
func (c *Client) UpProject(ctx context.Context, s api.ProjectSpec) (api.ProjectUp, error) {
	m, err := c.networks.UpProject(ctx, wire.FromProjectSpec(s))
	if connect.CodeOf(err) == connect.CodeUnimplemented {
		return api.ProjectUp{}, tooOld("compose projects")
	}
	return api.ProjectUp{Added: m.GetAdded(), Notices: m.GetNotices()}, c.fail(ctx, err)
}

// CheckProjects predicts the refusals of UpProject; see server.ProjectChecker. It returns nil if the agent is too old
// for the check.
func (c *Client) CheckProjects(ctx context.Context, specs []api.ProjectSpec) error {
	_, err := c.networks.CheckProjects(ctx, &stellarv1.NetworksCheckProjectsRequest{Projects: wire.Each(specs, wire.FromProjectSpec)})
	if connect.CodeOf(err) == connect.CodeUnimplemented {
		return nil
	}
	return c.fail(ctx, err)
}

// DownProject removes this node from the given networks of a project, or from all of them if the list is empty; see
// server.Projects.
func (c *Client) DownProject(ctx context.Context, name string, networks ...string) (api.ProjectDown, error) {
	m, err := c.networks.DownProject(ctx, &stellarv1.NetworksDownProjectRequest{Name: name, Networks: networks})
	if connect.CodeOf(err) == connect.CodeUnimplemented {
		return api.ProjectDown{}, tooOld("compose projects")
	}
	return api.ProjectDown{Left: m.GetLeft(), Kept: m.GetKept()}, c.fail(ctx, err)
}

// Placements returns the compose services that are assigned to each node. The list is empty if the agent is too old to
// record them.
func (c *Client) Placements(ctx context.Context) ([]api.Placement, error) {
	m, err := c.networks.ListPlacements(ctx, &stellarv1.NetworksListPlacementsRequest{})
	if connect.CodeOf(err) == connect.CodeUnimplemented {
		return nil, nil
	}
	return wire.Each(m.GetPlacements(), wire.ToPlacement), c.fail(ctx, err)
}

// ChangePlacement changes which services of a project are assigned to this node; see server.Placements.
func (c *Client) ChangePlacement(ctx context.Context, change api.PlacementChange) error {
	_, err := c.networks.ChangePlacement(ctx, wire.FromPlacementChange(change))
	if connect.CodeOf(err) == connect.CodeUnimplemented {
		return tooOld("recording a project's services")
	}
	return c.fail(ctx, err)
}

// tooOld is the error for a feature that the agent lacks.
func tooOld(feature string) error {
	return api.Errorf(api.CodeConflict, "the agent is too old for %s", feature).
		WithHint(hintOldAgent())
}

// SetDockerNetwork sets up a managed Docker network for a Stellar network on this node; see server.DockerNetworks.
func (c *Client) SetDockerNetwork(ctx context.Context, s api.DockerNetworkSpec) (api.DockerNetworkStatus, error) {
	m, err := c.networks.SetDockerNetwork(ctx, wire.FromDockerNetworkSpec(s))
	return wire.ToDockerNetworkStatus(m), c.fail(ctx, err)
}

// ConvertDocker changes networks of this node's Docker, and calls progress for each step; see server.DockerConverter.
func (c *Client) ConvertDocker(ctx context.Context, call api.DockerConversion, progress func(step string)) (result api.DockerConversionResult, err error) {
	complete := false
	err = receive(ctx, c, c.docker.Convert, wire.FromDockerConversion(call), func(m *stellarv1.DockerConvertResponse) error {
		complete = m.GetProgress() == ""
		if complete {
			result = wire.ToDockerConversionResult(m)
		} else {
			progress(m.GetProgress())
		}
		return nil
	})
	if err == nil && !complete {
		err = api.Errorf(api.CodeUnreachable, "%s has stopped while it was changing Docker's networks", c.name)
	}
	return result, err
}
