package reach

import (
	"context"
	"slices"
	"time"
)

const (
	// controlSize is that of a probe that every path carries.
	controlSize = 64
	// roundTimeout is how long a round waits for its smallest probe. Later answers count in the
	// next round.
	roundTimeout = time.Second
	// roundLinger is how long it then waits for larger ones. It also spaces the rounds.
	roundLinger = 150 * time.Millisecond
	// maxSilentRounds without any answer end a search: the path is down.
	maxSilentRounds = 4
	// To lower the MTU, the new size must pass in lowerRounds rounds while the next larger one
	// passes in none. If a fifth of the probes is lost, that happens by chance once in 10^8.
	lowerRounds = 12
	// raiseRounds are enough after a rise, where stopping too early does no harm.
	raiseRounds = 3
)

// commonMTUs are what is left of common links (PPPoE, clouds, VLANs, other tunnels) after
// WireGuard's overhead. It pads packets to multiples of 16.
var commonMTUs = []int{1424, 1408, 1392, 1376, 1360, 1344, 1328, 1312, 1280, 1232, 1216, 1088, 992, 576}

// sizer sends probes along one path; see ping.Sizer.
type sizer interface {
	Send(size int)
	Receive(deadline time.Time) (size int, err error)
}

// mtuSearch finds the MTU of one path.
//
// A lost probe proves nothing. So each is followed at once by a control probe of the next smaller
// size, which meets the same outage or full queue, and counts only if that one is answered.
type mtuSearch struct {
	probes sizer
	sizes  []int // descending
	best   int   // the largest size that was answered
	silent int   // rounds in a row without an answer
	err    error
}

// searchMTU returns the largest size up to limit that the path carries, or 0 if that cannot be
// told. current is the size in use, 0 for limit. While it holds, a search costs one large probe,
// or two if current is below limit.
func searchMTU(ctx context.Context, probes sizer, limit, current int) (int, error) {
	s := &mtuSearch{probes: probes, sizes: []int{limit}}
	for _, size := range commonMTUs {
		if size < limit {
			s.sizes = append(s.sizes, size)
		}
	}
	if !slices.Contains(s.sizes, current) {
		current = limit
	}
	for s.best == 0 && s.running(ctx) {
		s.round(controlSize)
	}
	if s.running(ctx) {
		s.round(slices.Compact([]int{s.above(current), current, controlSize})...)
	}
	if s.best == current || s.best == limit {
		return s.best, nil
	}
	for try := 0; try < maxSilentRounds && s.running(ctx) && (try == 0 || s.best == controlSize); try++ {
		s.round(append(slices.DeleteFunc(slices.Clone(s.sizes), func(size int) bool { return size <= s.best }), controlSize)...)
	}
	for passed := 0; s.best > controlSize && s.running(ctx); {
		if s.best == limit || passed >= lowerRounds || s.best >= current && passed >= raiseRounds {
			return s.best, nil
		}
		size := s.best
		if answered := s.round(s.above(size), size); s.best > size {
			passed = 0
		} else if answered {
			passed++
		}
	}
	return 0, s.err
}

func (s *mtuSearch) running(ctx context.Context) bool {
	return s.err == nil && s.silent < maxSilentRounds && ctx.Err() == nil
}

// above returns the next larger size, or size if there is none.
func (s *mtuSearch) above(size int) int { return s.sizes[max(slices.Index(s.sizes, size)-1, 0)] }

// round sends probes of descending sizes, and reports whether the last was answered. A queue that
// overflows drops the last one first, which errs on the side of the larger MTU.
func (s *mtuSearch) round(sizes ...int) (answered bool) {
	for _, size := range sizes {
		s.probes.Send(size)
	}
	s.silent++
	for deadline := time.Now().Add(roundTimeout); ; {
		var size int
		if size, s.err = s.probes.Receive(deadline); size == 0 {
			return answered
		}
		s.best, s.silent = max(s.best, size), 0
		if size == sizes[len(sizes)-1] && !answered {
			answered, deadline = true, time.Now().Add(roundLinger)
		}
		if size == sizes[0] {
			return answered
		}
	}
}
