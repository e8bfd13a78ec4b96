package agent

import (
	"context"
	"testing"
	"time"

	"stellar.io/stellar/events"
)

// slowNames is a NameFiles that calls a function in each mount.
type slowNames struct {
	NameFiles // The test never detaches a running container.
	mount     func() error
}

func (f slowNames) Mount(context.Context, Named) (ResolvConf, error) {
	return ResolvConf{State: ResolvConfStellar}, f.mount()
}

func (slowNames) Hostname(Process, string) (string, error) { return "", nil }

// fixedHold is a Hold whose releases all report the same.
type fixedHold struct{ held bool }

func (fixedHold) Arm(events.Key, time.Duration)     {}
func (fixedHold) Disarm(events.Key)                 {}
func (fixedHold) Second(events.Key, int, time.Time) {}
func (h fixedHold) Release(events.Key, int) bool    { return h.held }

// TestProgramWithoutNamesIsLate starts a program whose interfaces are up in time, but whose names are not.
func TestProgramWithoutNamesIsLate(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, networks string
		expires        bool  // The hold lets the program go during the mount.
		mountErr       error // the result of the mount
		want           Grade
	}{
		{"in time", "front", false, nil, GradeHeld},
		{"hold expires", "front", true, nil, GradeLate},
		{"hold expires with two networks", "front,back", true, nil, GradeLate},
		{"names time out", "front", false, context.DeadlineExceeded, GradeLate},
		{"names time out with two networks", "front,back", false, context.DeadlineExceeded, GradeLate},
	} {
		t.Run(tt.name, func(t *testing.T) {
			withNetworks(t, func(*bed) Hold { return fixedHold{held: !tt.expires} }, func(b *bed, _ *threeNetworks) {
				x := b.c.create(key("web"), in(tt.networks))
				b.wait(time.Second)
				b.a.cfg.NameFiles = slowNames{mount: func() error {
					if tt.expires {
						b.k.exec(x.proc)
					}
					return tt.mountErr
				}}
				b.c.task(x)
				b.wait(time.Second)
				endpoints := b.endpointsOf("web")
				if len(endpoints) == 0 {
					b.Error("the container has no endpoint")
				}
				for _, e := range endpoints {
					if e.Grade != tt.want {
						b.Errorf("%s has the grade %q, want %q", e.Network, e.Grade, tt.want)
					}
				}
			})
		})
	}
}
