//go:build release

package integration

import (
	"fmt"
	"strings"
	"testing"
)

const linksByProfiles = composeServer + `
services:
  app:
    <<: *server
    profiles: [server]
    links: ["db:database"]
    depends_on: {db: {condition: service_started, required: false}}
  db: {<<: *server, profiles: [home], environment: {WHO: db}}
`

// TestLinkBeforeTargetJoins starts the service with the link first. Its alias must resolve once the target's machine has
// joined the project, with no further command of Stellar on the first machine.
func TestLinkBeforeTargetJoins(t *testing.T) {
	t.Parallel()
	b := newDiscoveryBed(t)
	server, home := b.server.project("shop", linksByProfiles), b.home.project("shop", linksByProfiles)
	server.write(".env", "COMPOSE_PROFILES=server\n")
	home.write(".env", "COMPOSE_PROFILES=home\n")
	server.plain("up", "-d")
	server.compose("up", "-d")
	server.compose("up", "-d") // The second run finds the override that the first run saved.
	home.compose("up", "-d", "--join")

	reachesDatabase := func() error {
		page, err := server.shell("shop-app-1", "wget -qO- http://database")
		if err == nil && strings.TrimSpace(page) != "db" {
			return fmt.Errorf("the page is %q", page)
		}
		return err
	}
	server.eventually("the alias resolves", reachesDatabase)
	server.plain("up", "-d", "--force-recreate")
	server.eventually("the alias resolves after a plain `docker compose up`", reachesDatabase)
	server.seesServices("shop", server.node, "app running")
	server.findsExactly("--all-nodes")
}
