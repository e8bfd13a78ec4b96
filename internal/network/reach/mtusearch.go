package reach

import (
	"context"
	"slices"
	"time"
)

const (
	// controlSize is the size of the control probe, which is small enough for any path.
	controlSize = 64
	// An MTU search runs in rounds, each of which sends probe packets of several sizes. roundTimeout is how long a
	// round waits for the reply to its smallest packet. Late replies count in the next round.
	roundTimeout = time.Second
	// roundLinger is how long a round waits for larger probes after its smallest probe was answered. It also paces the rounds.
	roundLinger = 150 * time.Millisecond
	// maxSilentRounds is the number of consecutive unanswered rounds after which the path is considered down.
	maxSilentRounds = 4
	// lowerRounds is the number of rounds needed to lower the MTU. In each round the new size must pass and the next larger
	// size must fail. At 20% packet loss, the chance of a wrong result is about 1 in 10^8.
	lowerRounds = 12
	// raiseRounds is the number of rounds needed to confirm a higher MTU. A few are enough, because the new size is
	// known to work. At worst, the search misses an even higher MTU.
	raiseRounds = 3
)

// commonMTUs lists the MTUs of common links (PPPoE, clouds, VLANs, other tunnels) minus WireGuard's overhead. They are
// multiples of 16, because WireGuard pads packets to that size.
var commonMTUs = []int{1424, 1408, 1392, 1376, 1360, 1344, 1328, 1312, 1280, 1232, 1216, 1088, 992, 576}

// sizer sends probes along one path; see ping.Sizer.
type sizer interface {
	Send(size int)
	Receive(deadline time.Time) (size int, err error)
}

// mtuSearch finds the MTU of one path.
//
// A probe can be lost for reasons other than its size. Each probe is therefore followed immediately by a smaller control
// probe, which would meet the same outage or full queue. A loss counts only if the control probe is answered.
type mtuSearch struct {
	probes sizer
	sizes  []int // the candidate sizes, in descending order
	best   int   // the largest size that was answered
	silent int   // rounds in a row without an answer
	err    error
}

// searchMTU returns the largest packet size that the path carries, up to limit. It returns 0 if the search fails.
//
// The search starts from the current MTU, so confirming an unchanged MTU takes at most two large probes. If the current
// MTU is unset, the search starts from limit.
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
	for try := 0; try < maxSilentRounds && s.running(ctx); try++ {
		if try > 0 && s.best != controlSize {
			break
		}
		s.round(append(slices.DeleteFunc(slices.Clone(s.sizes), func(size int) bool { return size <= s.best }), controlSize)...)
	}
	for passed := 0; s.best > controlSize && s.running(ctx); {
		riseConfirmed := s.best >= current && passed >= raiseRounds
		if s.best == limit || passed >= lowerRounds || riseConfirmed {
			return s.best, nil
		}
		size := s.best
		answered := s.round(s.above(size), size)
		if s.best > size {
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

// round sends one probe of each size, and reports whether the smallest was answered. The sizes must be in descending
// order.
//
// The order keeps congestion from being mistaken for a low MTU. If a full queue drops a large probe, it probably also
// drops the smallest, which follows right behind. The result is then false, and the caller does not count the round.
func (s *mtuSearch) round(sizes ...int) (answered bool) {
	for _, size := range sizes {
		s.probes.Send(size)
	}
	s.silent++
	for deadline := time.Now().Add(roundTimeout); ; {
		var size int
		size, s.err = s.probes.Receive(deadline)
		if size == 0 {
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
