package catalog

import (
	"encoding/json"
	"errors"
	"testing"
	"time"

	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/service/traefik"
	"stellar.io/stellar/ipam"
)

// TestRemovedNamesakeKeepsItsRoute updates a container as Watchtower does, by removing it and creating another one.
func TestRemovedNamesakeKeepsItsRoute(t *testing.T) {
	t.Parallel()
	const name, rule = ipam.DefaultNetwork, "Host(`app.test`)"
	blog := labelled(running("blog", "10.1.0.2"), "http.routers.blog.rule="+rule)
	diary := labelled(running("diary", "10.1.1.2"), "http.routers.diary.rule="+rule)
	moved := labelled(running("blog", "10.1.0.2"), "http.routers.blog.rule=Host(`blog.test`)")
	k, now := New(Config{Listeners: noStore{}}), time.Now()
	k.state.Networks = map[string]network{name: {Members: testMembers}}
	step := func(what string, later time.Duration, wantDiary bool, own ...directory.Container) {
		t.Helper()
		now = now.Add(later)
		k.state.Reports = map[string]map[ipam.NodeID]*report{name: {"a": reportOf(own...), "b": reportOf(diary)}}
		k.state.Removed = k.removedContainers(now)
		in := inputOf(k.state.Reports[name], "")
		in.isConnected, in.removed = true, k.state.Removed[name]
		out := in.merge()
		k.published.Store(&outcome{networks: map[string]networkOutcome{name: {listing: out}}})
		if len(out.containers) != len(own)+1 {
			t.Fatalf("%s: the socket lists %d containers", what, len(out.containers))
		}
		if isServed := out.containers[len(own)].Labels["traefik.http.routers.diary.rule"] == rule; isServed != wantDiary {
			t.Errorf("%s: the other machine's router is served: %t, want %t", what, isServed, wantDiary)
		}
	}
	step("both exist", 0, false, blog)
	step("removed", time.Second, false)

	saved, encodeErr := json.Marshal(k.state)
	k = New(Config{Listeners: noStore{}})
	if err := errors.Join(encodeErr, json.Unmarshal(saved, &k.state)); err != nil {
		t.Fatal(err)
	}
	k.state = k.state.inBoot("next")
	step("after a reboot", traefik.RemovalGrace/2, false)
	if expiry, found := k.state.nextExpiry(); !found || !expiry.Equal(now.Add(traefik.RemovalGrace/2)) {
		t.Errorf("the next round is due at %v (%t)", expiry, found)
	}
	step("gone for good", traefik.RemovalGrace/2, true)
	step("back again", time.Second, false, blog)
	step("removed again", time.Second, false)
	step("created with another rule", time.Second, true, moved)
	if len(k.state.Removed) > 0 {
		t.Errorf("the state still holds %v", k.state.Removed)
	}
}
