package client

import (
	"context"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/rpc"
	"stellar.io/stellar/api/internal/wire"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

// UpProject creates the networks of a compose project, or adds this node to them if they exist; see server.Projects.
func (c *Client) UpProject(ctx context.Context, s api.ProjectSpec) (api.ProjectUp, error) {
	return rpc.Call(ctx, c.networks.UpProject, wire.FromProjectSpec(s), wire.ToProjectUp)
}

// CheckProjects predicts the refusals of UpProject; see server.Projects.
func (c *Client) CheckProjects(ctx context.Context, specs []api.ProjectSpec) error {
	_, err := c.networks.CheckProjects(ctx, &stellarv1.NetworksCheckProjectsRequest{Projects: wire.Each(specs, wire.FromProjectSpec)})
	return err
}

// DownProject removes this node from the given networks of a project, or from all of them if the list is empty; see
// server.Projects.
func (c *Client) DownProject(ctx context.Context, name string, networks ...string) (api.ProjectDown, error) {
	return rpc.Call(ctx, c.networks.DownProject, &stellarv1.NetworksDownProjectRequest{Name: name, Networks: networks}, wire.ToProjectDown)
}

// Placements returns the compose services that are assigned to each node.
func (c *Client) Placements(ctx context.Context) ([]api.Placement, error) {
	m, err := c.networks.ListPlacements(ctx, &stellarv1.NetworksListPlacementsRequest{})
	return wire.Each(m.GetPlacements(), wire.ToPlacement), err
}

// ChangePlacement changes which services of a project are assigned to this node; see server.Placements.
func (c *Client) ChangePlacement(ctx context.Context, change api.PlacementChange) error {
	_, err := c.networks.ChangePlacement(ctx, wire.FromPlacementChange(change))
	return err
}

// ConvertDocker changes networks of this node's Docker, and calls progress for each step; see server.DockerConverter.
func (c *Client) ConvertDocker(ctx context.Context, call api.DockerConversion, progress func(api.DockerProgress)) (result api.DockerConversionResult, err error) {
	complete := false
	err = receive(ctx, c, c.docker.Convert, wire.FromDockerConversion(call), func(m *stellarv1.DockerConvertResponse) error {
		complete = m.GetProgress() == ""
		if complete {
			result = wire.ToDockerConversionResult(m)
		} else {
			progress(api.DockerProgress{Message: m.GetProgress(), IsWarning: m.GetWarning()})
		}
		return nil
	})
	if err == nil && !complete {
		err = api.Errorf(api.CodeUnreachable, "%s has stopped while it was changing Docker's networks", c.name)
	}
	return result, err
}
