package events

import "context"

// LookTask returns the container's task, or nil if it has none. Errors are those of Look:
// ErrNotFound means that the container's record is missing.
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
