package integration

import "testing"

// readmeSite is a compose file with a web app behind Traefik. The app's page shows the visitor's address and the
// proxy's address.
const readmeSite = composeServer + `
services:
  app:
    <<: *server
    expose: [80]
    labels:
      traefik.http.routers.notes.rule: Host("notes.example.com")
    command:
      - sh
      - -ec
      - |
        mkdir -p /tmp/cgi-bin
        cat >/tmp/cgi-bin/index.cgi <<'END'
        #!/bin/sh
        echo
        echo "first note for $$HTTP_X_FORWARDED_FOR via $$REMOTE_ADDR"
        END
        chmod +x /tmp/cgi-bin/index.cgi
        exec httpd -f -p 0.0.0.0:80 -h /tmp
networks: {default: {name: proxy, external: true}}
`

// TestReadmeExample types the commands of the README's example, on a server with ufw and on a machine behind a NAT that
// runs Docker and Traefik. A visitor must then get the site, the site must see that visitor's address, and no container
// may have restarted. The tests in packaging/ cover the example's first step, which installs Stellar.
func TestReadmeExample(t *testing.T) {
	t.Parallel()
	h := &guideHomelab{t: t}
	h.reader, h.server, h.home = newGuideReader(t)
	h.home.docker("network", "create", "proxy")
	h.home.startTraefikWithDockerSocket()
	h.home.saveProject("notes", readmeSite)
	h.home.enter(tutorialStep{script: "cd ~/notes && docker compose up -d\n"})
	h.lanGets("notes", "first note for 192.168.1.1 via 172.")
	starts := func() string {
		return h.home.docker("inspect", "--format", "{{.Id}} {{.State.StartedAt}}", "traefik", "notes-app-1")
	}
	before := starts()

	h.followReadme()

	h.lanGets("notes", "first note for 192.168.1.1 via 172.")
	if after := starts(); after != before {
		t.Errorf("the containers and their start times are\n%s\nand were\n%s", after, before)
	}
	h.server.findsExactly("--all-nodes")
}
