package agent

import (
	"errors"
	"testing"

	"stellar.io/stellar/agent/labels"
)

// The deprecated types are those that the agent and package labels exchange.
func TestDeprecatedLabelTypes(t *testing.T) {
	t.Parallel()
	var _ labels.Trust = Trust{Prior: true, Copies: map[string]bool{}, Asked: SourceCNI}
	withAgent(t, func(b *bed) {
		asked := func(c *fakeContainer) (*Wish, error) {
			return b.a.Asked(b.Context(), c.Key)
		}
		if wish, err := asked(b.c.create(key("good"), with(labels.MTU, "1400"))); err != nil || wish == nil || wish.MTU != 1400 {
			t.Errorf("Asked = %+v, %v; want MTU 1400", wish, err)
		}
		var rejected *RejectError
		if _, err := asked(b.c.create(key("bad"), with(labels.MTU, "x"))); !errors.As(err, &rejected) || rejected.Code == "" {
			t.Errorf("Asked with a bad label: %v, want a *RejectError", err)
		}
	})
}
