package provision

import (
	"context"
	"errors"
	"regexp"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/cluster/ssh"
)

const (
	// aptGet runs apt-get without waiting for locks, so that runUnlocked can report the wait. It suspends Ubuntu's
	// needrestart, which would restart services such as Docker's containerd.
	aptGet     = `DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 apt-get -qq -o DPkg::Lock::Timeout=0`
	aptInstall = aptGet + ` install -y --no-install-recommends --no-remove -o Dpkg::Options::=--force-confold -o Dpkg::Use-Pty=0`

	// aptLockTimeout is long, because a new machine often runs its own updates.
	aptLockTimeout  = 10 * time.Minute
	aptLockInterval = time.Second
)

// aptLockError captures the lock's file and its holder. The session's locale is C.
var aptLockError = regexp.MustCompile(`(?m)^E: Could not get lock (.*)$`)

// runUnlocked runs a script, and retries while it fails because apt is locked. It calls waiting with apt's message
// whenever the lock or its holder changes. apt's own lock timeout is not enough, because it does not cover the locks on
// package lists and downloads.
func (m Machine) runUnlocked(ctx context.Context, waiting func(lock string), script string, args ...string) error {
	deadline, reported := time.Now().Add(aptLockTimeout), ""
	for {
		_, err := m.Run(ctx, script, args...)
		exit, failed := errors.AsType[*ssh.ExitError](err)
		if !failed {
			return err
		}
		match := aptLockError.FindStringSubmatch(exit.Stderr)
		switch {
		case match == nil:
			return err
		case time.Now().After(deadline):
			return api.Errorf(api.CodeConflict, "apt is still locked after %s: %s", aptLockTimeout, match[1]).
				WithHint("repeat the command when that process has ended")
		case match[1] != reported:
			reported = match[1]
			waiting(reported)
		}
		if !chans.Sleep(ctx, aptLockInterval) {
			return ctx.Err()
		}
	}
}
