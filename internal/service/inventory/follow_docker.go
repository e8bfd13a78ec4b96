package inventory

import (
	"context"

	"stellar.io/stellar/internal/enginestate/dockerstate"
)

// dockerSource lists Docker's containers for a scan.
type dockerSource interface {
	isInstalled() bool
	list(ctx context.Context) (all []dockerstate.Listed, dataRoot string, err error)
}

// followedDocker is the dockerSource of Follow. Each change after a listing causes another scan.
type followedDocker struct {
	*dockerLister
	follower *dockerstate.Follower
}

func (d followedDocker) list(ctx context.Context) (all []dockerstate.Listed, dataRoot string, err error) {
	all, daemon, err := d.follower.List(ctx)
	if err == nil {
		d.daemon.Store(&dockerDaemon{pid: daemon.PID, dataRoot: daemon.DataRoot})
	}
	return all, daemon.DataRoot, err
}
