package events

import (
	"context"
	"fmt"

	containersapi "github.com/containerd/containerd/api/services/containers/v1"
	"google.golang.org/protobuf/types/known/fieldmaskpb"

	"stellar.io/stellar/internal/enginestate/nerdctlstate"
)

// Under policyAlways, containerd also restarts a container that nerdctl has stopped. Under policyUnlessStopped, it restarts
// a container only after a crash or a reboot.
const policyAlways, policyUnlessStopped = "always", "unless-stopped"

// SuspendRestartPolicy keeps containerd from restarting a container with the policy "always" once nerdctl has stopped it.
// One update changes the policy and records the former policy, so any process can undo it with RestoreRestartPolicy.
//
// The call is idempotent. It does nothing if the container has another policy, or does not exist.
func (c *Client) SuspendRestartPolicy(ctx context.Context, key Key) error {
	return c.updateLabels(ctx, key, func(labels map[string]string) map[string]string {
		if labels[nerdctlstate.RestartPolicy] != policyAlways {
			return nil
		}
		return map[string]string{nerdctlstate.RestartPolicy: policyUnlessStopped, nerdctlstate.SuspendedRestart: policyAlways}
	})
}

// RestoreRestartPolicy undoes SuspendRestartPolicy. It keeps a policy that the user has set in the meantime.
//
// The call is idempotent. It does nothing if the container does not exist.
func (c *Client) RestoreRestartPolicy(ctx context.Context, key Key) error {
	return c.updateLabels(ctx, key, func(labels map[string]string) map[string]string {
		former := labels[nerdctlstate.SuspendedRestart]
		if former == "" {
			return nil
		}
		changes := map[string]string{nerdctlstate.SuspendedRestart: ""}
		if labels[nerdctlstate.RestartPolicy] == policyUnlessStopped {
			changes[nerdctlstate.RestartPolicy] = former
		}
		return changes
	})
}

// updateLabels applies the changes that plan derives from a container's labels. An empty value deletes a label.
func (c *Client) updateLabels(ctx context.Context, key Key, plan func(labels map[string]string) map[string]string) error {
	ctx, cancel := context.WithTimeout(inNamespace(ctx, key.Namespace), c.cfg.CallTimeout)
	defer cancel()
	resp, err := c.containers.Get(ctx, &containersapi.GetContainerRequest{ID: key.ID})
	if changes := plan(resp.GetContainer().GetLabels()); len(changes) > 0 {
		record := &containersapi.Container{ID: key.ID, Labels: changes}
		_, err = c.containers.Update(ctx, &containersapi.UpdateContainerRequest{Container: record, UpdateMask: labelMask(changes)})
	}
	if ignoreNotFound(err) != nil {
		return fmt.Errorf("update the labels of %s: %w", key, err)
	}
	return nil
}

// labelMask limits an update to the given labels, so that it keeps concurrent changes of other labels.
func labelMask(labels map[string]string) *fieldmaskpb.FieldMask {
	mask := &fieldmaskpb.FieldMask{}
	for key := range labels {
		mask.Paths = append(mask.Paths, "labels."+key)
	}
	return mask
}
