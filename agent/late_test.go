package agent

import (
	"context"
	"fmt"
	"slices"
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

// TestStartedLate checks which containers are reported as having started without their network.
func TestStartedLate(t *testing.T) {
	t.Parallel()
	withSubnet(t, smallSubnet, func(b *bed) {
		want := func(names ...string) {
			b.Helper()
			b.wait(2 * postponeFor)
			if got := b.a.StartedLate(); !slices.Equal(got, names) {
				b.Errorf("started late: %v, want %v", got, names)
			}
		}
		labelledLater := b.running("labelled-later", nil)
		b.c.update(labelledLater, networked)
		var services []*fakeContainer
		for i := range 4 {
			services = append(services, b.running(fmt.Sprint("service", i), networked))
		}
		want()

		// The subnet is full. One job exits without a network, and the other gets its network too late.
		job, waiter := b.running("job", networked), b.running("waiter", networked)
		b.c.exit(job)
		want("job")
		b.c.exit(services[0])
		b.c.remove(services[0])
		want("job", "waiter")

		b.c.exit(waiter)
		b.wait(time.Second)
		b.startAgain(waiter)
		want("job")
		b.c.remove(job)
		want()
	})
}
