//go:build release

package integration

import "testing"

const splitPageService = `
x-page: &page
  image: debian
  pull_policy: never
  entrypoint: [/bin/debian, /bin/sh, -ec]
  command: ["echo $$WHO >/tmp/index.html; exec httpd -f -h /tmp"]
  working_dir: /tmp
  stop_signal: SIGKILL
  volumes: ["/usr:/usr:ro"]
`

// splitNamesFile is a compose file whose services depend on each other's DNS names and addresses. Redis Sentinel and
// the Redis servers that it monitors are configured as examples/replicas/README.md recommends.
const splitNamesFile = splitPageService + `
x-shard: &shard
  <<: *page
  command: ["exec redis-server --protected-mode no --cluster-enabled yes"]
x-store: &store
  <<: *page
  command: ["exec redis-server --protected-mode no --repl-diskless-sync-delay 0 --replica-announce-ip $$WHO $$FLAGS"]
services:
  app: {<<: *page, networks: [default, shared]}
  db: {<<: *page, environment: {WHO: own}, healthcheck: {test: "true", interval: 1h}}
  broken: {<<: *page, environment: {WHO: broken}, healthcheck: {test: [CMD, missing], interval: 3s, retries: 1}, networks: {default: {aliases: [pool]}}}
  sound: {<<: *page, networks: {default: {aliases: [pool]}}}
  one: {<<: *page, healthcheck: {test: "wget -qO- http://two", interval: 1h, start_period: 1h, start_interval: 3s}}
  two: {<<: *page, healthcheck: {test: "wget -qO- http://one", interval: 1h, start_period: 1h, start_interval: 3s}}
  shard1: *shard
  shard2: *shard
  shard3: *shard
  store1: {<<: *store, environment: {WHO: store1}}
  store2: {<<: *store, environment: {WHO: store2, FLAGS: --replicaof store1 6379 --replica-priority 0}}
  store3: {<<: *store, environment: {WHO: store3, FLAGS: --replicaof store1 6379}}
  sentinel:
    <<: *page
    command:
      - |
        printf 'sentinel resolve-hostnames yes\nsentinel announce-hostnames yes\nsentinel monitor store store1 6379 1\n' >sentinel.conf
        until getent hosts store1; do sleep 0.2; done; exec redis-server sentinel.conf --sentinel --port 6379
networks: {shared: {}}
`

// splitNamesGroups lists the groups of services that the test distributes over two machines. Each group includes a
// Redis shard, so the Redis Cluster always spans both machines.
var splitNamesGroups = [][]string{
	{"shard1", "app", "one", "store1", "store2"}, {"shard2", "db", "store3"}, {"shard3", "two", "broken", "sound", "sentinel"},
}

// healthHidesNoName verifies that a service's name resolves even if the service is not healthy. It covers three cases:
//   - "db" is still waiting for its first health check.
//   - "broken" always fails its health check.
//   - "one" and "two" must reach each other by name to become healthy.
func healthHidesNoName(s *splitSide) {
	for service, want := range map[string]string{"db": "starting", "broken": "unhealthy", "one": "healthy", "two": "healthy"} {
		m := s.at(service)
		m.sees("the health of "+service, want, func() string { return m.docker("inspect", "-f", "{{.State.Health.Status}}", "p-"+service+"-1") })
	}
	s.answers("app", resolve("pool")+" | wc -w", s.listed("an unhealthy or paused replica", s.apart("app", "broken"), "2", "1"))
	for _, asker := range []string{"shard1", "shard2", "shard3"} {
		s.answers(asker, fetches("db", "broken"), "own broken")
	}
	s.at("broken").docker("stop", "p-broken-1") // Each of its health checks starts runc.
}

// stellarAddress returns the address that `stellar ps` shows for a service with one network.
func (s *splitSide) stellarAddress(service string) string {
	s.t.Helper()
	endpoints := s.at(service).endpointsOf("p-" + service + "-1")
	if len(endpoints) != 1 {
		s.t.Fatalf("want one endpoint of %s, got %+v", service, endpoints)
	}
	return endpoints[0].Address.String()
}

func redisFormsCluster(s *splitSide) {
	shards := []string{"shard1", "shard2", "shard3"}
	create := "timeout 60 redis-cli --cluster-yes --cluster create"
	for _, shard := range shards {
		s.answers("app", "timeout 3 redis-cli -h "+shard+" ping", "PONG")
		// redis-cli tells the shards of both machines the addresses that it has resolved on the app's machine.
		host := shard
		if s.isConnected("app") {
			s.wantConnectedRow(dockerAddressRow)
			host = s.stellarAddress(shard)
		}
		create += " " + host + ":6379"
	}
	s.at("app").is("the creation of the cluster", s.sh("app", create+" | tail -n 1"), "[OK] All 16384 slots covered.")
	// The keys a, b and c are in different shards, so Redis redirects the client. Some redirects lead back to the
	// client's own container. The container must therefore reach itself at both its Docker-assigned and its
	// Stellar-assigned address.
	for _, client := range shards {
		for _, entry := range shards {
			cli := "timeout 3 redis-cli -c -h " + entry
			s.answers(client, "echo $(for key in a b c; do "+cli+" set $key $key; "+cli+" get $key; done)", "OK a OK b OK c")
		}
		s.answers(client, "redis-cli cluster nodes | grep -cw connected", "3")
	}
}

// sentinelCountsReplicas checks that Redis Sentinel lists each replica only once after a failover. Duplicates are a
// risk because the replica store2 has two addresses. A master on the same machine sees one address, and a master on
// another machine sees the other.
func sentinelCountsReplicas(s *splitSide) {
	const replicas = "redis-cli sentinel replicas store"
	s.answers("sentinel", replicas+" | grep -A1 -x master-link-status | grep -cx ok", "2")
	s.answers("sentinel", "redis-cli sentinel failover store", "OK")
	s.answers("store3", "redis-cli info replication | grep -c state=online", "2")
	// Wait until Sentinel sends INFO to the new master, store3. Sentinel does so every ten seconds, and learns the list
	// of replicas from the reply.
	s.sh("store3", "timeout 30 redis-cli monitor | grep -m1 INFO")
	s.at("sentinel").is("Sentinel's replicas", s.sh("sentinel", "echo $("+replicas+" | sed -n '/^name$/ {n;p}' | sort)"), "store1:6379 store2:6379")
}

// namesakeStaysApart checks that the app does not confuse its database with another project's database. Both services
// are named "db", and the app shares a network with each. While both run, "db" must resolve to the app's own database.
func namesakeStaysApart(s *splitSide) {
	m := s.at("app")
	other := m.project("other", splitPageService+`
services: {db: {<<: *page, environment: {WHO: foreign}}}
networks: {default: {name: p_shared, external: true}}
`)
	m.docker("compose", "--project-directory", other.path, "up", "-d")
	s.answers("app", fetches("other-db-1", "db.p_shared"), "foreign foreign")
	m.is("the app's db", s.sh("app", fetches("db", "db", "db")), "own own own")

	s.at("db").must("stop db")
	s.answers("app", resolve("p-db-1"), "")
	m.is("the app's stopped db", s.sh("app", fetches("db")), s.listed("a service that is stopped", len(s.machines) > 1, "foreign", "-"))
	s.at("db").must("start db")
	s.answers("app", fetches("db"), "own")
}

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
