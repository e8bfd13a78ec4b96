package inventory

import (
	"context"
	"errors"
	"time"

	"stellar.io/stellar/internal/enginestate/dockerstate"
)

const (
	// subscribeTimeout limits how long a scan waits to subscribe to dockerd's events. At startup, dockerd does not
	// answer until it has started its containers.
	subscribeTimeout = time.Second
	listTimeout      = 30 * time.Second
)

// dockerSource lists Docker's containers for a scan.
type dockerSource interface {
	isInstalled() bool
	list(ctx context.Context) (all []dockerstate.Listed, dataRoot string, err error)
}

// dockerFollower is a dockerSource that also follows dockerd's events. It never connects to a dockerd that is stopped or stopping.
type dockerFollower struct {
	*dockerLister
	changed func()

	session       *dockerstate.Session // nil while not connected
	pid, dataRoot string               // the PID and data directory of the most recently connected dockerd
	disconnected  time.Time            // when the dockerd with this pid closed an established session
}

func (f *dockerFollower) list(ctx context.Context) (all []dockerstate.Listed, dataRoot string, err error) {
	if err := f.connect(ctx); err != nil {
		return nil, "", err
	}
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	if f.dataRoot == "" {
		f.dataRoot, err = f.session.DataRoot(ctx)
	}
	if err == nil {
		all, err = f.session.List(ctx)
	}
	if err != nil {
		f.close()
		if errors.Is(err, dockerstate.ErrSessionEnded) {
			f.disconnected = time.Now()
		}
		return nil, "", err
	}
	f.daemon.Store(&dockerDaemon{pid: f.pid, dataRoot: f.dataRoot})
	return all, f.dataRoot, nil
}

// connect opens a session with dockerd if none is open. It returns nil only if the session is receiving dockerd's
// events.
func (f *dockerFollower) connect(ctx context.Context) error {
	if f.session == nil {
		pid := f.api.DaemonPID()
		isStopping := pid == f.pid && dockerstate.MayBeStopping(f.disconnected)
		if pid == "" || isStopping {
			return ErrDockerStopped
		}
		f.pid, f.dataRoot, f.disconnected = pid, "", time.Time{}
		f.session = f.api.OpenSession(ctx, subscribeTimeout, f.changed)
	}
	err := f.session.Err()
	if errors.Is(err, dockerstate.ErrSessionEnded) {
		f.disconnected = time.Now()
	}
	if err != nil && !errors.Is(err, dockerstate.ErrSessionPending) {
		f.close()
	}
	return err
}

func (f *dockerFollower) close() {
	if f.session != nil {
		f.session.Close()
		f.session = nil
	}
}
