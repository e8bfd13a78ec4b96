package rules

import (
	"time"

	"stellar.io/stellar/internal/base/logs"
)

// normalBusyTime is how long other programs may disturb a keeper before that deserves a warning. A starting dockerd
// changes rules without a pause, for many seconds on a slow machine.
const normalBusyTime = time.Minute

// busyPeriod is the latest period in which other programs have disturbed a keeper again and again.
type busyPeriod struct{ start, last time.Time }

// fail notes a disturbance, and returns an error that matches ErrBusy. The error is transient at the start of a period.
func (p *busyPeriod) fail(now time.Time) error {
	if now.Sub(p.last) > normalBusyTime {
		p.start = now
	}
	p.last = now
	if now.Sub(p.start) < normalBusyTime {
		return logs.Transient(ErrBusy)
	}
	return ErrBusy
}
