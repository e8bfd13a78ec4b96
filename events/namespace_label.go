package events

import (
	"context"
	"fmt"

	namespacesapi "github.com/containerd/containerd/api/services/namespaces/v1"
)

// NamespaceLabels returns the labels of a containerd namespace. A namespace that does not exist has none.
func (c *Client) NamespaceLabels(ctx context.Context, namespace string) (map[string]string, error) {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.CallTimeout)
	defer cancel()
	resp, err := c.namespaces.Get(ctx, &namespacesapi.GetNamespaceRequest{Name: namespace})
	if ignoreNotFound(err) != nil {
		return nil, fmt.Errorf("read the labels of the containerd namespace %s: %w", namespace, err)
	}
	return resp.GetNamespace().GetLabels(), nil
}

// SetNamespaceLabel sets one label of a containerd namespace. An empty value deletes the label.
func (c *Client) SetNamespaceLabel(ctx context.Context, namespace, key, value string) error {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.CallTimeout)
	defer cancel()
	labels := map[string]string{key: value}
	request := &namespacesapi.UpdateNamespaceRequest{Namespace: &namespacesapi.Namespace{Name: namespace, Labels: labels}, UpdateMask: labelMask(labels)}
	if _, err := c.namespaces.Update(ctx, request); err != nil {
		return fmt.Errorf("set the label %s of the containerd namespace %s: %w", key, namespace, err)
	}
	return nil
}
