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

func TestDeprecatedFlights(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ flights, maxGroups, want int }{{0, 0, 4}, {7, 0, 7}, {7, 2, 2}} {
		if got := (Config{Flights: tc.flights, MaxGroups: tc.maxGroups}).withDefaults().MaxGroups; got != tc.want {
			t.Errorf("Flights %d, MaxGroups %d: limit %d, want %d", tc.flights, tc.maxGroups, got, tc.want)
		}
	}
}
