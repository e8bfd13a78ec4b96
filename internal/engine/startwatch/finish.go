package startwatch

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/backoff"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/engine"
)

const (
	// attachTimeout is how long to wait for the agent to attach or reject a container. It normally expires only if the agent
	// does not see the container.
	attachTimeout = 20 * time.Second
	// cleanupTimeout bounds the removal of failed containers, which goes on after ctx has ended.
	cleanupTimeout = time.Minute
	// maxRemovals keeps one container that cannot be removed from using up cleanupTimeout.
	maxRemovals = 5
	// inspectInterval limits how often containers are inspected, because each inspection starts a nerdctl process.
	inspectInterval = time.Second
)

// Finish waits until each given container is fully attached, has failed, or has exited. Call it once, after nerdctl has
// started the containers.
//
// Finish stops the failed containers, and removes them if they were created after Start. For attached containers, it records
// the published ports for `nerdctl port`. It returns the result of Err.
func (w *Watch) Finish(ctx context.Context, ids ...string) error {
	up, err := w.await(ctx, ids)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	eventCtx, cancelEvents := context.WithTimeout(ctx, callTimeout)
	defer cancelEvents()
	_ = w.readEvents(eventCtx, false) // Catch up on recent events. If the agent is down, there are none.
	for _, id := range w.failedIDs() {
		delete(up, id)
		if err := w.discard(ctx, id); err != nil {
			w.warn(fmt.Sprintf("cannot remove failed container %.12s: %v", id, err))
		}
	}
	if err := reportPorts(ctx, w.cli, up); err != nil {
		w.warn(fmt.Sprintf("`nerdctl port` may not show all ports; `stellar endpoint ls -o wide` does: %v", err))
	}
	return cmp.Or(w.Err(), err)
}

// Await is like Finish, but only waits and returns the result of Err. It does not stop failed containers.
//
// Use Await to report a failure while nerdctl is still running in the foreground. Finish would make nerdctl exit.
func (w *Watch) Await(ctx context.Context, ids ...string) error {
	_, _ = w.await(ctx, ids) // Finish reports a cancelled context.
	return w.Err()
}

// await waits for the given containers, and returns the endpoints of each fully attached container. It records a failure for
// a running container that is still unattached after attachTimeout.
func (w *Watch) await(ctx context.Context, ids []string) (map[string][]api.Endpoint, error) {
	up := map[string][]api.Endpoint{}
	ids = slices.Clone(ids)
	deadline, nextInspect := time.Now().Add(attachTimeout), time.Now().Add(retryInterval)
	for attempt := 0; len(ids) > 0; attempt++ {
		all, agentErr := endpoints(ctx, w.agent)
		failed, late := w.failedIDs(), time.Now().After(deadline)
		inspect := late || time.Now().After(nextInspect)
		ids = slices.DeleteFunc(ids, func(id string) bool {
			own := slices.DeleteFunc(slices.Clone(all), func(e api.Endpoint) bool { return e.Container != id })
			i := slices.IndexFunc(own, func(e api.Endpoint) bool { return !e.Up() })
			switch {
			case slices.Contains(failed, id):
			case len(own) > 0 && i < 0:
				up[id] = own
			case !inspect:
				return false
			case !w.isStarting(ctx, id):
			case !late:
				return false
			case agentErr != nil:
				w.fail(id, "", agentErr.Error())
			case len(own) == 0:
				w.fail(id, "", "the agent does not see the container: the agent uses another containerd, or ignores the namespace")
			default:
				w.fail(id, own[i].Name, own[i].State+": "+own[i].Reason)
			}
			return true
		})
		if inspect {
			nextInspect = time.Now().Add(inspectInterval)
		}
		if len(ids) > 0 && !chans.Sleep(ctx, backoff.Delay(attempt, 5*time.Millisecond, retryInterval)) {
			return up, ctx.Err()
		}
	}
	return up, nil
}

// isStarting reports whether the container is running and was started after the Watch began. If that cannot be
// determined, it returns true.
//
// Only such containers are worth waiting for. An older container may never be attached, because the user may have
// detached it from its networks on purpose.
func (w *Watch) isStarting(ctx context.Context, id string) bool {
	list, err := w.cli.Inspect(ctx, id)
	if err != nil {
		return true
	}
	return slices.ContainsFunc(list, func(c engine.Container) bool {
		return c.HasProcess() && (c.Started().IsZero() || !c.Started().Before(w.since))
	})
}

// discard stops a failed container so that it does not restart. If the container was created after Start, discard also
// removes it. An older container is kept, because it may hold data.
//
// Under the restart policy "always", containerd may start the container again during the removal. `nerdctl rm --force` then
// succeeds without removing it, so discard repeats the removal up to maxRemovals times.
func (w *Watch) discard(ctx context.Context, id string) error {
	for removals := 0; ; removals++ {
		list, err := w.cli.Inspect(ctx, id)
		if err != nil || len(list) == 0 {
			return err
		}
		if removals == maxRemovals {
			return fmt.Errorf("it still exists after %d attempts", maxRemovals)
		}
		_, err = w.cli.Output(ctx, "stop", "--time", "0", id)
		if list[0].Created.Before(w.since) {
			return err
		}
		if _, err := w.cli.Output(ctx, "rm", "--force", "--volumes", id); err != nil {
			return err
		}
	}
}
