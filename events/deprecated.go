package events

import "context"

// LookTask returns the container's task, or nil if it has none. It returns the same errors as Look, including
// ErrNotFound if the container does not exist.
//
// Deprecated: Use Look and Container.Task.
func (c *Client) LookTask(ctx context.Context, key Key) (*Task, error) {
	ctx = inNamespace(ctx, key.Namespace)
	task, err := c.task(ctx, key)
	if task != nil || err != nil {
		return task, err
	}
	_, err = c.record(ctx, key)
	return nil, err
}
