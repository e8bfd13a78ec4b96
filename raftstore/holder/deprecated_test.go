package holder

import "testing"

func TestDeprecatedHeld(t *testing.T) {
	t.Parallel()
	n := newNode(t, newFakeStore(t, 24))
	want := n.mustBind("web", "")
	var all []Held
	all = append(all, n.All()...)
	if len(all) != 1 || all[0].Addr != want.Addr || all[0].Owner != owner("web") {
		t.Errorf("All = %+v, want %+v", all, want)
	}
}
