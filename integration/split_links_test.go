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

// TestLinkBeforeTargetJoins checks a compose `links` alias whose target starts late. The app starts first, on the
// server. The home machine then joins the project and starts the database. The app must resolve the database's alias
// without another Stellar command on the server.
func TestLinkBeforeTargetJoins(t *testing.T) {
	t.Parallel()
	b := newDiscoveryBed(t)
	server, home := b.server.project("shop", linksByProfiles), b.home.project("shop", linksByProfiles)
	server.write(".env", "COMPOSE_PROFILES=server\n")
	home.write(".env", "COMPOSE_PROFILES=home\n")
	server.plain("up", "-d")
	server.compose("up", "-d")
	server.compose("up", "-d") // The second run finds the compose override file that the first run wrote.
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
