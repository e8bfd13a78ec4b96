//go:build release

package integration

import "testing"

const splitLinksFile = splitPageService + `
services:
  app: {<<: *page, links: ["db:database"]}
  other: *page
  db: {<<: *page, environment: {WHO: db}}
`

// TestDifferentialSplitLinks checks that a compose `links` alias resolves across machines. Only the service that
// declares the link may see the alias. The alias must also survive a plain `docker compose up` that reads Stellar's
// override file.
func TestDifferentialSplitLinks(t *testing.T) {
	t.Parallel()
	// In the run with Stellar, these two groups of services always land on different machines.
	groups := [][]string{{"app", "other"}, {"db"}}
	splitDifferential(t, debianDocker, []splitSetup{{name: "managed", seed: 1}}, splitLinksFile, groups, func(s *splitSide) {
		byNameAndAlias := fetches("db", "database")
		s.answers("app", byNameAndAlias, "db db")
		s.answers("other", byNameAndAlias, "db -")

		s.settle()
		s.everywhere("up -d --force-recreate")
		s.answers("app", byNameAndAlias, "db db")

		s.at("app").must("-f compose.yaml up -d --no-deps app") // With -f, compose does not read the override file.
		s.answers("app", byNameAndAlias, s.listed("an alias in `links`", s.apart("app", "db"), "db db", "db -"))
	})
}
