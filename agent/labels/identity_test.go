package labels

import (
	"testing"

	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/enginestate/nerdctlstate"
)

func TestIdentity(t *testing.T) {
	t.Parallel()
	service := func(name, service string) events.Container {
		return events.Container{Labels: map[string]string{nerdctlstate.Name: name, composeProject: "shop", composeService: service}}
	}
	for _, tt := range []struct {
		in   events.Container
		want string
	}{
		{events.Container{Key: events.Key{ID: "by-ctr"}}, "by-ctr"},
		{events.Container{Labels: map[string]string{nerdctlstate.Name: "web"}}, "web"},
		{service("shop-app-2", "app"), "shop/app/2"},
		{service("the_db", "db"), "shop/db/1"},
		{service("shop-app-run-0123456789ab", "app"), "shop-app-run-0123456789ab"},
		{service("job", "app:run"), "job"},
		{events.Container{Docker: &dockerstate.Container{Name: "0123_shop-app-3", Project: "shop", Service: "app", Replica: "3"}}, "shop/app/3"},
		{events.Container{Docker: &dockerstate.Container{Name: "job", Project: "shop", Replica: "1"}}, "job"},
	} {
		if got := Identity(&tt.in, Trust{}); got != tt.want {
			t.Errorf("got %q, want %q", got, tt.want)
		}
	}
}
