package docker

import (
	"strings"
	"testing"

	"stellar.io/stellar/api"
)

func TestLostExits(t *testing.T) {
	t.Parallel()
	networks := []api.Network{{Name: "mail", Exit: "server"}, {Name: "game", Exit: "server"}, {Name: "blog"}, {Name: "own", Exit: "home"}}
	got := lostExits([]api.DockerNetwork{
		{Name: "mail_default", Network: "mail", State: api.DockerManaged},
		{Name: "game_default", Network: "game", State: api.DockerConnected},
		{Name: "blog_default", Network: "blog", State: api.DockerManaged},
		{Name: "own_default", Network: "own", State: api.DockerManaged},
	}, networks, []api.Node{{Name: "server"}, {Name: "home", Self: true}})
	if len(got) != 1 || !strings.Contains(got[0], "mail_default") {
		t.Errorf("got %q, want one warning about mail_default", got)
	}
}
