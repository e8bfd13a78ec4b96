//go:build release

package integration

import (
	"path/filepath"
	"strings"
	"testing"
)

// searchProject is split by profiles. Its service search serves the files of a volume.
const searchProject = composeServer + `
services:
  app: {<<: *server, profiles: [server]}
  db: {<<: *server, profiles: [home]}
  search:
    <<: *server
    profiles: [home]
    user: "1234"
    command: [httpd, -f, -p, "8080", -h, /index]
    volumes: ["index:/index"]
volumes: {index: {}}
`

// TestGitGuideMovesVolume types the guide's steps that move a service and copy its volume. The service's user must then
// read its private file on the server, and compose must accept the volume as its own. A second copy must change nothing.
func TestGitGuideMovesVolume(t *testing.T) {
	t.Parallel()
	h := &guideHomelab{t: t, repository: filepath.Join(t.TempDir(), "notes.git")}
	h.reader, h.server, h.home = newGuideReader(t)
	h.joinMachines()
	h.home.saveProject("notes", searchProject)
	h.follow(
		tutorialStep{where: "at home", script: `cd ~/notes
git config --global user.name test
git config --global user.email test@example.test
git init -q -b main --bare REPOSITORY
git init -q -b main
git add compose.yaml
git commit -qm first
git remote add origin REPOSITORY
git push -qu origin main
echo COMPOSE_PROFILES=home >.env
docker compose up -d
docker compose exec -T -u 0 search sh -c 'echo indexed >/index/index.html; chown 1234 /index/index.html; chmod 600 /index/index.html'
stellar docker connect notes_default
`},
		tutorialStep{where: "on the server", script: `git clone -q REPOSITORY ~/notes
cd ~/notes
echo COMPOSE_PROFILES=server >.env
stellar docker connect notes_default --join
docker compose up -d
`})

	h.home.saveProject("notes", strings.Replace(searchProject, "    profiles: [home]", "    profiles: [server]", 1))
	h.home.enter(tutorialStep{script: "git commit -qam 'Move search'\ngit push -q\n"})
	move := readSection(t, gitGuide, "Move another service")
	stop, start := move[0], move[1]
	h.follow(stop)
	copyVolume := readSection(t, gitGuide, "Copy a volume")
	h.follow(copyVolume...)
	start.script = "{\n" + start.script + "} 2>&1 | tee ~/log\nif grep -i 'volume.*already exists' ~/log; then exit 1; fi\n"
	h.follow(start)

	h.home.repeatUntilShown(tutorialStep{script: "docker compose exec -T db wget -qO- http://search:8080\n", output: "indexed\n"})
	h.server.cli("check", "--all-nodes")

	h.server.docker("exec", "notes-search-1", "sh", "-c", "echo newer >/index/index.html")
	h.follow(copyVolume...)
	if page := h.server.docker("exec", "notes-search-1", "cat", "/index/index.html"); page != "newer" {
		t.Errorf("a second copy has replaced the server's data with %q", page)
	}
}
