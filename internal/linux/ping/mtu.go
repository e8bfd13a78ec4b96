package ping

import (
	"context"
	"net/netip"
	"time"
)

// MTUOptions of PathMTU.
type MTUOptions struct {
	Target   netip.Addr
	Expected int           // bytes of an IP packet that the links should carry
	Tries    int           // requests of each size
	Interval time.Duration // between two of them
	Wait     time.Duration // for the reply to each
}

// minMTU is what every link carries (RFC 791).
const minMTU = 68

// PathMTU returns the largest packet, up to o.Expected bytes, that gets to the target
// and back; 0: not even small ones do. The socket does not fragment (Open). When ctx
// ends, it returns what is known to pass by then.
func (s *Socket) PathMTU(ctx context.Context, o MTUOptions) (int, error) {
	return search(ctx, o.Expected, func(size int) (passes bool, told int, err error) {
		trying, stop := context.WithCancel(ctx)
		defer stop()
		err = s.Run(trying, Options{
			Target: o.Target, Count: o.Tries, Interval: o.Interval, Wait: o.Wait, Size: size - OverheadTo(o.Target),
		}, func(r Result) error {
			passes, told = passes || r.OK(), max(told, r.MTU)
			if passes {
				stop()
			}
			return nil
		})
		return passes, told, err
	})
}

// search finds the largest size up to expected that passes: the expected one first,
// then what a router has told, then halves. One timeout misleads a binary search, so the smallest
// size that was lost is probed again at the end. If it passes then, the search starts anew above it.
func search(ctx context.Context, expected int, try func(size int) (passes bool, told int, err error)) (int, error) {
	good, bad, claimed := 0, expected+1, 0
	for next := expected; good < expected && ctx.Err() == nil; {
		passes, told, err := try(next)
		if err != nil {
			return good, err
		}
		switch {
		case passes && next == claimed:
			return next, nil // and the router that said so refuses more
		case passes && next == bad:
			good, bad, next = next, expected+1, expected
			continue
		case passes:
			good = next
		case next == bad:
			return good, nil
		default:
			bad = next
		}
		switch {
		case good > 0 && bad == good+1:
			next = bad
		case told > good && told < bad:
			next, claimed = told, told
		case good == 0 && bad <= minMTU:
			return 0, nil
		case good == 0:
			next = minMTU
		default:
			next = (good + bad) / 2
		}
	}
	return good, nil
}
