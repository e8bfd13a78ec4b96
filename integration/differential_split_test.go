package integration

import (
	"fmt"
	"strings"
	"testing"
)

// splitSiteFile has programs that look at their own network.
const splitSiteFile = `
x-debian: &debian
  image: debian
  pull_policy: never
  entrypoint: [/bin/debian, /bin/sh, -ec]
  restart: always
  stop_signal: SIGKILL
  volumes: ["/usr:/usr:ro"]
services:
  proxy:
    <<: *debian
    command:
      - |
        echo 'server { listen 80; resolver 127.0.0.11 ipv6=off valid=1s; proxy_connect_timeout 2s;
          location / { proxy_pass http://app; } location /dynamic/ { set $$app app; proxy_pass http://$$app/; } }' >/etc/site.conf
        until getent hosts app; do sleep 0.2; done; exec nginx -e stderr -c /etc/nginx.conf
    networks: [front]
    ports: ["8080:80"]
  app:
    <<: *debian
    command: ["echo $$EDITION >/tmp/index.html; exec httpd -f -h /tmp"]
    environment: {EDITION: first}
    networks: {front: {aliases: [api]}, back: {}}
  db:
    <<: *debian
    command:
      - |
        chown postgres /data; as="/usr/bin/setpriv --reuid postgres --regid postgres --clear-groups"
        [ -e /data/PG_VERSION ] || $$as initdb --no-sync --no-locale -D /data
        printf 'host postgres all samenet trust\nhost template1 all p-app-1.p_back trust\n' >/data/pg_hba.conf; rm -f /data/postmaster.pid
        exec $$as postgres -D /data -h '*' -k /data -c fsync=off -c shared_buffers=8MB
    networks: [back]
    volumes: ["/usr:/usr:ro", "data:/data"]
  cache: {<<: *debian, command: ["exec redis-server --dir /tmp --protected-mode no --repl-diskless-sync-delay 0"], networks: [back]}
  replica:
    <<: *debian
    command: ["exec redis-server --dir /tmp --protected-mode no --replicaof cache 6379 --replica-announce-ip $$(hostname -i)"]
    networks: [back]
  bound:
    <<: *debian
    command: ["echo bound >/tmp/index.html; exec httpd -f -p $$(hostname -i):80 -h /tmp"]
    networks: [front]
    dns: [` + otherResolver + `]
  guarded: {<<: *debian, command: ["echo guarded >/tmp/index.html; exec httpd -f -h /tmp"], networks: [front]}
  firewall:
    <<: *debian
    network_mode: service:guarded
    cap_add: [NET_ADMIN]
    command:
      - |
        subnets=$$(ip route | awk '/scope link/ {printf "%s,", $$1}')
        nft "table ip own {
          chain i { type filter hook input priority 0; policy drop; iif lo accept; ip saddr { $$subnets } accept; }
          chain o { type filter hook output priority 0; policy drop; oif lo accept; ip daddr { $$subnets } accept; }
        }"
        touch /tmp/ready; exec sleep infinity
networks: {front: {}, back: {internal: true}}
volumes: {data: {}}
`

var splitSiteGroups = [][]string{{"proxy"}, {"app"}, {"db"}, {"cache"}, {"replica"}, {"bound"}, {"guarded", "firewall"}}

// TestDifferentialSplit is the short part of TestDifferentialSplitSeeds.
func TestDifferentialSplit(t *testing.T) {
	t.Parallel()
	setups := []splitSetup{{name: "managed", seed: 1}, connectedSetup(1)}
	splitDifferential(t, debianDocker, setups, splitSiteFile, splitSiteGroups, func(s *splitSide) {
		firewallReadsRoutes(s)
		siteWorks(s, "first")
		siteResolves(s)
		siteIsUpdated(s)
	})
}

const psql = "PGCONNECT_TIMEOUT=3 debian psql -At -h db -U postgres -c "

// fetches is a script that prints what each host answers at port 80, or - for none.
func fetches(hosts ...string) string {
	return "echo $(for host in " + strings.Join(hosts, " ") + "; do timeout 2 wget -qO- http://$host 2>/dev/null || echo -; echo; done)"
}

// firewallReadsRoutes restarts the firewall's container if that has read its routes before its network was connected.
func firewallReadsRoutes(s *splitSide) {
	if s.isConnected("firewall") {
		s.wantConnectedRow(ownFirewallRow)
		s.at("firewall").must("restart firewall")
	}
}

func siteWorks(s *splitSide, edition string) {
	s.shows("proxy", "8080/", edition)
	s.shows("proxy", "8080/dynamic/", edition)
	s.answers("app", psql+"'create table if not exists rows (n int)' >/dev/null && echo connected", "connected")
	s.answers("app", "timeout 3 redis-cli -h cache set edition "+edition+" >/dev/null; timeout 3 redis-cli -h replica get edition", edition)
	s.answersAtDockerAddress("app", "replica", `timeout 3 redis-cli -h $(timeout 3 redis-cli -h cache role | sed -n 3p) role | head -n 1`, "slave")
	s.answers("app", psql+"'select 1' template1", "1") // pg_hba.conf names the host
	s.answers("firewall", "ls /tmp/ready", "/tmp/ready")
	s.answers("app", fetches("bound", "guarded", "p-guarded-1", "guarded.p_front"), "bound guarded guarded guarded")
	s.answersAtDockerAddress("app", "bound", fetches(s.sh("bound", "hostname -i")), "bound")
	s.answers("guarded", fetches("app", "api", "bound"), edition+" "+edition+" bound")
	s.answers("bound", fetches(s.sh("app", resolve("bound"))), "bound")
	s.answers("app", fetches(s.sh("db", resolve("app"))), edition)
}

// siteResolves also compares which resolver fetches each query.
func siteResolves(s *splitSide) {
	s.queries.take("")
	s.answers("app", resolve("of-app.test"), hostResolver)
	s.answers("bound", resolve("of-bound.test"), otherResolver)
	s.answers("db", resolve("of-db.test"), "")
	overTCP := "export RES_OPTIONS=use-vc; "
	s.answers("app", overTCP+resolve("over-tcp.test"), hostResolver)
	for _, name := range []string{"app", "proxy", "db", "cache", "replica", "bound", "guarded"} {
		s.answers("app", overTCP+resolve(name+"."), s.sh("app", resolve(name+".")))
	}
	s.sh("proxy", "for name in bound api p-guarded-1; do /usr/bin/getent ahosts $name; done")
	s.transcript = append(s.transcript, fmt.Sprint("queries: ", s.queries.take("")))

	s.sh("proxy", "nslookup -type=a db.")
	forwarded := s.listed("a service that is stopped", s.apart("proxy", "db"), hostResolver+" A db.", "")
	s.at("proxy").is("queries for a service in another network", strings.Join(s.queries.take(""), ", "), forwarded)
}

func siteIsUpdated(s *splitSide) {
	s.settle()
	s.everywhere("up -d")
	s.edit("EDITION: first", "EDITION: second")
	s.everywhere("up -d")
	s.shows("proxy", "8080/", "second")
}
