package netsetup

import (
	"errors"
	"testing"
)

func TestSetRealms(t *testing.T) {
	t.Parallel()
	b := newBed(t).ensure()
	if err := errors.Join(b.n.SetRealms(t.Context(), []Realm{staging}, nil), b.n.NetworkFault(staging.Prefix)); err != nil {
		t.Error(err)
	}
}
