package integration

import (
	"fmt"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

// notesProject is a compose file with PostgreSQL and a web app. The app's page shows a database row, the visitor's
// address and the proxy's address.
const notesProject = `
x-debian: &debian {image: debian, pull_policy: never, entrypoint: [/bin/debian, /bin/sh, -ec], restart: unless-stopped}
services:
  app:
    <<: *debian
    stop_signal: SIGKILL
    volumes: ["/usr:/usr:ro"]
    environment: {PGPASSWORD: "${DB_PASSWORD}", PGCONNECT_TIMEOUT: 3, TRUSTED_PROXIES: 172.16.0.0/12}
    networks: [default, proxy]
    expose: [80]
    depends_on: {db: {condition: service_healthy}}
    labels:
      traefik.enable: "true"
      traefik.http.routers.notes.rule: Host("notes.example.com")
    command:
      - |
        mkdir -p /tmp/cgi-bin
        cat >/tmp/cgi-bin/index.cgi <<'END'
        #!/bin/sh
        echo
        echo "$$RELEASE$$(psql -At -h db -U postgres -c 'table notes' 2>&1) for $$HTTP_X_FORWARDED_FOR via $$REMOTE_ADDR"
        END
        chmod +x /tmp/cgi-bin/index.cgi
        exec httpd -f -p 0.0.0.0:80 -h /tmp
  db:
    <<: *debian
    stop_signal: SIGINT
    volumes: ["/usr:/usr:ro", "data:/data"]
    environment: {PGPASSWORD: "${DB_PASSWORD}"}
    healthcheck: {test: [CMD, /bin/debian, pg_isready, -h, 127.0.0.1], interval: 1h, start_period: 1h, start_interval: 1s}
    command:
      - |
        chown postgres /data
        as="/usr/bin/setpriv --reuid postgres --regid postgres --clear-groups"
        echo "$$PGPASSWORD" >/password
        [ -e /data/PG_VERSION ] || $$as initdb --no-sync --no-locale --pwfile /password -D /data
        echo 'host all all all scram-sha-256' >/data/pg_hba.conf
        exec $$as postgres -D /data -h '*' -k /data -c fsync=off -c shared_buffers=8MB
volumes: {data: {}}
networks: {proxy: {external: true}}
`

// startNotes is a script that commits the "notes" project to git, starts the project, and inserts a database row. The
// script writes .env without a final newline, as some editors do.
const startNotes = `cd ~/notes
printf DB_PASSWORD=secret >.env
echo .env >.gitignore
git config --global user.name test
git config --global user.email test@example.test
git init -q -b main --bare REPOSITORY
git init -q -b main
git add .
git commit -qm first
git push -qu REPOSITORY main
docker compose up -d
docker exec notes-db-1 debian psql -h 127.0.0.1 -U postgres -c "create table notes as select 'first note'"
`

// photosProject is the compose file of an app that should be reachable only from the LAN.
const photosProject = composeServer + `
services:
  photos:
    <<: *server
    environment: {WHO: photos}
    expose: [80]
    labels:
      traefik.enable: "true"
      traefik.http.routers.photos.rule: Host("photos.example.com")
networks: {default: {name: proxy, external: true}}
`

// homeTraefikProject returns a compose file that runs the real Traefik binary. The caller must add a mount for either
// Docker's socket or Stellar's discovery socket.
func homeTraefikProject(t testing.TB) string {
	return `
services:
  traefik:
    image: ` + testx.BusyboxName + `
    container_name: traefik
    entrypoint: [` + traefikEntryPoint + `]
    stop_signal: SIGKILL
    restart: unless-stopped
    command:
      - --global.checknewversion=false
      - --api.insecure
      - --providers.docker.network=proxy
      - --entrypoints.web.address=:80
      - --entrypoints.websecure.address=:443
      - --entrypoints.websecure.http.tls=true
    ports: ["80:80", "443:443"]
    volumes: ["` + strings.Join(traefikMounts(t), `", "`) + `"]
    networks: [proxy]
networks: {proxy: {external: true}}
`
}

// homelabVisitor is the source address of requests from the simulated internet.
const homelabVisitor = "192.0.2.254"

// guideHomelab is a test setup with the two machines that the guides use: a public server and a home machine. The home
// machine initially runs the compose projects of docs/homelab.md on plain Docker.
type guideHomelab struct {
	t            *testing.T
	reader       *guideReader
	server, home *terminal
	repository   string // The path of the git repository that both machines pull from.
}

func newGuideHomelab(t *testing.T) *guideHomelab {
	need.Programs(t, "git")
	h := &guideHomelab{t: t, repository: t.TempDir()}
	h.reader, h.server, h.home = newGuideReader(t, debianPrograms(t))
	h.home.docker("network", "create", "proxy")
	h.home.startTraefikWithDockerSocket()
	h.startPhotos()
	h.home.saveProject("notes", notesProject)
	h.follow(tutorialStep{where: "at home", script: startNotes})
	h.lanGets("notes", "first note for 192.168.1.1 via 172.")
	return h
}

func (h *guideHomelab) startPhotos() {
	h.home.saveProject("photos", photosProject)
	h.home.addToProject("photos", "services: {photos: {restart: unless-stopped}}")
	h.home.enter(tutorialStep{script: "cd ~/photos && docker compose up -d\n"})
}

func (u *terminal) startTraefikWithDockerSocket() {
	u.saveProject("traefik", homeTraefikProject(u.t))
	u.addToProject("traefik", `services: {traefik: {volumes: ["`+u.daemon.socket()+`:/var/run/docker.sock:ro"]}}`)
	u.enter(tutorialStep{script: "cd ~/traefik && docker compose up -d\n"})
}

// follow runs steps of a guide, each on the machines that the guide specifies. A step's output includes standard
// error, as on a terminal.
func (h *guideHomelab) follow(steps ...tutorialStep) {
	h.t.Helper()
	terminals := map[string][]*terminal{"on the server": {h.server}, "at home": {h.home}, "on both machines": {h.home, h.server}}
	for _, step := range steps {
		step.script = "exec 2>&1\n" + strings.ReplaceAll(step.script, "REPOSITORY", h.repository)
		typeSteps(h.t, []tutorialStep{step}, terminals)
	}
}

// homeContainers returns the output of `docker inspect --format` for the home machine's initial containers.
func (h *guideHomelab) homeContainers(format string) string {
	return h.home.docker("inspect", "--format", format, "traefik", "notes-app-1", "notes-db-1", "photos-photos-1")
}

func (h *guideHomelab) internetGets(site, prefix string) {
	h.t.Helper()
	h.awaitPage(h.reader.lan.Outside, "192.0.2.1", site, prefix)
}

func (h *guideHomelab) lanGets(site, prefix string) {
	h.t.Helper()
	h.awaitPage(h.reader.site.router, "192.168.1.12", site, prefix)
}

// awaitPage requests https://SITE.example.com at an address until the page begins with prefix.
func (h *guideHomelab) awaitPage(client *testx.NetNS, address, site, prefix string) {
	h.t.Helper()
	h.home.eventually(site+" answers at "+address, func() error {
		return checkPage(client, address, site, prefix)
	})
}

// checkPage requests https://SITE.example.com at an address once. It fails unless the page begins with prefix.
func checkPage(client *testx.NetNS, address, site, prefix string) error {
	page, err := client.Output("curl", "-sSk", "--noproxy", "*", "-m", "10", "--connect-to", "::"+address+":", "https://"+site+".example.com/")
	if err == nil && !strings.HasPrefix(page, prefix) {
		return fmt.Errorf("the page is %q, want the prefix %q", page, prefix)
	}
	return err
}
