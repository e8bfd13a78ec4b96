package reach

import (
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// line is a path with an MTU, a round trip and losses.
type line struct {
	mtu     int
	rtt     time.Duration
	lost    func(size int) bool
	bytes   int
	answers []lineAnswer
}

type lineAnswer struct {
	size int
	at   time.Time
}

func (l *line) Send(size int) {
	l.bytes += size
	if size <= l.mtu && (l.lost == nil || !l.lost(size)) {
		l.answers = append(l.answers, lineAnswer{size, time.Now().Add(l.rtt)})
	}
}

func (l *line) Receive(deadline time.Time) (int, error) {
	if len(l.answers) == 0 || l.answers[0].at.After(deadline) {
		time.Sleep(time.Until(deadline))
		return 0, nil
	}
	a := l.answers[0]
	l.answers = l.answers[1:]
	time.Sleep(time.Until(a.at))
	return a.size, nil
}

func TestSearchMTU(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name                         string
		mtu, current, want, maxBytes int
		rtt                          time.Duration
	}{
		{name: "Ethernet", mtu: 1440, want: 1440, maxBytes: 1600},
		{name: "PPPoE", mtu: 1432, want: 1424},
		{name: "PPPoE again", mtu: 1432, current: 1424, want: 1424, maxBytes: 3000},
		{name: "rises to the limit", mtu: 1440, current: 1232, want: 1440},
		{name: "rises a little", mtu: 1400, current: 1232, want: 1392},
		{name: "falls again", mtu: 1300, current: 1424, want: 1280},
		{name: "a slow path", mtu: 1432, want: 1424, rtt: 2500 * time.Millisecond},
		{name: "down", current: 1424, maxBytes: 300},
		{name: "carries next to nothing", mtu: 100},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := &line{mtu: tt.mtu, rtt: max(tt.rtt, 150*time.Millisecond)}
			if got, err := searchMTU(t.Context(), l, 1440, tt.current); got != tt.want || err != nil {
				t.Errorf("%s: %d, %v; want %d", tt.name, got, err, tt.want)
			}
			if tt.maxBytes > 0 && l.bytes > tt.maxBytes {
				t.Errorf("%s: sent %d bytes, want at most %d", tt.name, l.bytes, tt.maxBytes)
			}
		})
	}
}

// TestLossDoesNotLowerMTU: whatever is lost, a search ends with the size in use or with none.
func TestLossDoesNotLowerMTU(t *testing.T) {
	t.Parallel()
	for name, losses := range map[string]func(*rand.Rand) func(int) bool{
		"3 % on each of four legs": func(r *rand.Rand) func(int) bool { return func(int) bool { return r.Float64() < 0.115 } },
		"a queue that drops large packets first": func(r *rand.Rand) func(int) bool {
			return func(size int) bool { return r.Float64() < 0.3*float64(size)/1440 }
		},
		"an outage": func(r *rand.Rand) func(int) bool {
			start := time.Now().Add(time.Duration(r.IntN(600)) * time.Millisecond)
			end := start.Add(time.Duration(r.IntN(12_000)) * time.Millisecond)
			return func(int) bool { return time.Now().After(start) && time.Now().Before(end) }
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			r, found := rand.New(rand.NewPCG(1, 2)), 0
			for i := range 2000 {
				mtu := []int{1440, 1424}[i%2]
				got, _ := searchMTU(t.Context(), &line{mtu: mtu, rtt: 300 * time.Millisecond, lost: losses(r)}, 1440, mtu)
				if got != 0 && got != mtu {
					t.Fatalf("%s: search %d lowered %d to %d", name, i, mtu, got)
				}
				found += min(got, 1)
			}
			if found < 1000 {
				t.Errorf("%s: %d of 2000 searches had a result", name, found)
			}
		})
	}
}

func TestMTUSchedule(t *testing.T) {
	t.Parallel()
	now, s, target := time.Now(), &mtuSchedule{}, mtuTarget{mtuPath: mtuPath{via: "relay"}}
	// run returns the seconds at which searches start while the path sends rate bytes a second.
	run := func(seconds int, rate int64) (starts []int) {
		for i := range seconds {
			now, target.sent = now.Add(time.Second), target.sent+rate
			if s.due(target, now) {
				starts, target.sent = append(starts, i), target.sent+3200
				s.finish(true, false, now)
			}
		}
		return starts
	}
	if starts := run(3*3600, 100); len(starts) == 0 || starts[0] != 0 {
		t.Errorf("a new path is searched at %v", starts)
	}
	if n := len(run(24*3600, 100)); n < 24 || n > 100 {
		t.Errorf("an idle path is searched %d times a day", n)
	}
	if starts := run(45, 1000); len(starts) == 0 {
		t.Error("a path with traffic is not searched")
	}
	target.via = "another relay"
	if starts := run(1, 0); !slices.Equal(starts, []int{0}) {
		t.Errorf("after a change of the relay, the path is searched at %v", starts)
	}
}

func TestMTUScheduleCounterReset(t *testing.T) {
	t.Parallel()
	now, s, target := time.Now(), &mtuSchedule{}, mtuTarget{sent: 100 * busyBytes}
	if !s.due(target, now) {
		t.Fatal("a new path is not searched")
	}
	s.finish(true, false, now)

	now, target.sent = now.Add(busyWindow), 2*busyBytes
	if !s.due(target, now) {
		t.Fatal("a busy path is not searched after its counter was reset")
	}
	s.finish(true, false, now)

	if s.due(target, now.Add(busyWindow)) {
		t.Error("the path is searched again without traffic")
	}
}
