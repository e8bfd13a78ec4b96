//go:build release

package integration

import (
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
)

const siteFile = `
services:
  proxy:
    image: nginx
    ports: ["8080:80"]
    volumes: ["./site.conf:/etc/site.conf"]
  app:
    image: app
    restart: unless-stopped
    environment: {TOKEN: $SECRET}
    volumes: ["./state:/state"]
    depends_on: {migrate: {condition: service_completed_successfully}}
  migrate:
    image: redis
    command: [sh, -c, "sleep 1; redis-cli -h db incr migrations >/state/migrated"]
    volumes: ["./state:/state"]
    depends_on: {db: {condition: service_healthy}}
  db:
    image: redis
    restart: always
    environment: {PASSWORD: $SECRET, EDITION: first}
    healthcheck: {test: [CMD, sh, -c, "redis-cli ping | grep PONG"], interval: 500ms, retries: 100}
`

// siteConf resolves app once for /, and for /dynamic/ by Docker's DNS server.
const siteConf = `server { listen 80; resolver 127.0.0.11 ipv6=off;
  location / { proxy_pass http://app; }
  location /dynamic/ { set $app app; proxy_pass http://$app/; } }`

// TestDifferentialSite: nginx, an app, its migration and Redis, through updates and one-off commands.
func TestDifferentialSite(t *testing.T) {
	t.Parallel()
	nginx := withFile(programImage(t, "docker.io/library/nginx:latest", "nginx", "-e", "stderr", "-c", "/etc/nginx.conf"), "etc/nginx.conf", nginxMain)
	// This Redis starts late, and saves its data only at SIGTERM, in an anonymous volume.
	redis := imageWith(t, "docker.io/library/redis:latest", "redis-server", "redis-cli")
	redis.Args = []string{"sh", "-c", "sleep 2; exec redis-server --dir /data --save '3600 1' --protected-mode no"}
	redis.Volumes = map[string]struct{}{"/data": {}}
	v2 := appImage(t, "v2")
	differential(t, siteFile, []testx.Image{nginx, redis, appImage(t, "v1")}, func(s *engineSide) {
		s.write("site.conf", siteConf)
		s.must("up -d --wait app")
		s.is("migrations before the app", s.sh("p-app-1", "cat /state/migrated"), "1")
		s.must("up -d --no-deps proxy")
		s.shows("8080/", "v1")
		s.shows("8080/dynamic/", "v1")

		s.load(v2)
		s.edit("EDITION: first", "EDITION: second")
		s.except("the dependents of a recreated service", "p-migrate-1")
		s.must("up -d")
		s.is("migrations in the recreated database", s.sh("p-app-1", "cat /state/migrated"), "2")
		s.shows("8080/", "v2")

		input := strings.Repeat("line\r\n\x00", 100_000)
		r := s.feed(input, "run --rm --no-deps app sh -c", "cat; echo >>/state/runs; echo problem >&2; exit 7")
		if r.code != 7 || r.stdout != input || !strings.Contains(r.stderr, "problem") {
			s.t.Errorf("a one-off command: exit code %d, %d of %d bytes, %s", r.code, len(r.stdout), len(input), r.stderr)
		}
		s.is("a one-off command's answer", s.must("run --rm -T migrate redis-cli -h db get migrations").stdout, "2\n")
		s.must("stop app")
		s.is("runs of the failed one-off command", s.sh("p-db-1", "redis-cli ping")+s.output(s.command(s.path, "cat", "state/runs")).stdout, "PONG\n")
		s.must("down -v")
		if s.daemon == nil { // Docker forgets that an inherited volume is anonymous
			s.is("volumes", s.nerd("volume", "ls", "-q"), "")
		}
	})
}
