package integration

import (
	"os"
	"testing"

	"stellar.io/stellar/internal/testx"
)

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
//
// Debian has no Traefik. On a machine without it, a plain web server takes its place.
func TestReadmeExample(t *testing.T) {
	t.Parallel()
	_, err := os.Stat(testx.UnpackedRoot(t, "traefik"))
	hasTraefik := err == nil
	t.Run("traefik", func(t *testing.T) {
		if !hasTraefik {
			t.Skip("needs Traefik: install traefik or micromamba in /usr/local/bin, or start Docker, and repeat `sudo make test`")
		}
		testReadmeExample(t, (*terminal).startTraefikWithDockerSocket)
	})
	if !hasTraefik {
		t.Run("plain web server", func(t *testing.T) { testReadmeExample(t, (*terminal).startPlainProxy) })
	}
}

// startPlainProxy starts a container with Traefik's name, network and HTTPS port. It passes each request to the app of
// readmeSite.
func (u *terminal) startPlainProxy() {
	program, err := testx.Build(u.t.TempDir(), "httpsproxy", "internal/testx/httpsproxy")
	if err != nil {
		u.t.Fatal(err)
	}
	u.docker("run", "--detach", "--name", "traefik", "--network", "proxy", "--publish", "80:80", "--publish", "443:443",
		"--stop-signal", "SIGKILL", "--volume", program+":/httpsproxy:ro", testx.BusyboxName, "/httpsproxy", "http://notes-app-1")
}

func testReadmeExample(t *testing.T, startProxy func(home *terminal)) {
	h := &guideHomelab{t: t}
	h.reader, h.server, h.home = newGuideReader(t)
	h.home.docker("network", "create", "proxy")
	startProxy(h.home)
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
