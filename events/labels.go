package events

import (
	"context"
	"fmt"

	containersapi "github.com/containerd/containerd/api/services/containers/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// AllLabels returns all labels of a container, including the labels that Config.KeepLabel filters out. The result may
// contain secrets. The error wraps ErrNotFound only if containerd is connected and does not know the container.
func (c *Client) AllLabels(ctx context.Context, key Key) (map[string]string, error) {
	ctx, cancel := context.WithTimeout(inNamespace(ctx, key.Namespace), c.cfg.CallTimeout)
	defer cancel()
	resp, err := c.containers.Get(ctx, &containersapi.GetContainerRequest{ID: key.ID})
	switch {
	case err == nil:
		return resp.GetContainer().GetLabels(), nil
	case status.Code(err) == codes.NotFound && c.connected():
		return nil, fmt.Errorf("%s: %w", key, ErrNotFound)
	}
	return nil, fmt.Errorf("read the labels of %s: %w", key, unreachable(err))
}
