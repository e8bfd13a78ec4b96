package integration

import (
	"fmt"
	"strings"
	"time"

	"stellar.io/stellar/internal/testx/scenario"
)

// namesakeInvariants returns the probes which show that the stranger never reaches the namesake through the forwarded
// port, not even while the port's target is gone.
func (o *observation) namesakeInvariants() (out []expectation) {
	w := o.world
	if w.Namesake() < 0 {
		return nil
	}
	name := w.Containers[w.Namesake()].Name
	for _, p := range w.Paths() {
		if !p.Forwarded || p.From.Kind != scenario.FromInternet && p.From.Kind != scenario.FromHost {
			continue
		}
		out = append(out, expectation{text: "never the namesake: " + w.DescribePath(p), always: true, near: true, probe: func() error {
			request := map[string]string{"udp": "?"}[p.Proto]
			reply, _ := o.sources[p.From].exchange(p.Proto, o.target(p), request, 300*time.Millisecond) // Other probes check the errors.
			if strings.HasPrefix(reply, name+" ") {
				return fmt.Errorf("%s answers %q", o.target(p), strings.TrimSpace(reply))
			}
			return nil
		}})
	}
	return out
}
