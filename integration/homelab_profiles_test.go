//go:build release

package integration

// notesProfiles places the services of notesProject by compose's profiles.
const notesProfiles = `
services:
  app:
    profiles: [server]
    depends_on:
      db: {condition: service_healthy, required: false}
  db:
    profiles: [home]
`

// moveAppByProfile has the commands that move the app of notesProject to the server, with plain `docker compose`.
var moveAppByProfile = []tutorialStep{
	{where: "at home", script: `cd ~/notes
git commit -am "Run the app on the server"
git push
`},
	{where: "on the server", script: "git clone REPOSITORY ~/notes\n"},
	{where: "at home", script: `scp .env admin@192.0.2.1:notes/
printf '\nCOMPOSE_PROFILES=home\n' >>.env
docker compose rm --stop --force app
docker compose up -d
stellar docker connect notes_default
`},
	{where: "on the server", script: `cd ~/notes
printf '\nCOMPOSE_PROFILES=server\n' >>.env
stellar docker connect notes_default --join
docker compose up -d
stellar service ls notes
`, output: `PROJECT SERVICE NODE STATE …
notes app server running …
notes db home running …
`},
}

// splitByProfiles moves the app to the server, and deploys a change by git. The app must then see Traefik under an
// address of the cluster.
func (h *guideHomelab) splitByProfiles() {
	h.home.addToProject("notes", notesProfiles)
	h.follow(moveAppByProfile...)
	h.internetGets("notes", "first note for "+homelabVisitor+" via 10.")

	h.home.addToProject("notes", "services: {app: {environment: {RELEASE: 'v2 '}}}")
	h.home.types("git commit -am v2", "git push")
	h.follow(tutorialStep{where: "on both machines", script: "git pull\ndocker compose up -d\n"})
	h.internetGets("notes", "v2 first note")
	if names := h.server.docker("ps", "-a", "--filter", "name=notes", "--format", "{{.Names}}"); names != "notes-app-1" {
		h.t.Errorf("the server has the containers %q of the project, want only the app", names)
	}
	if id := h.home.docker("ps", "-aq", "--filter", "name=notes-app"); id != "" {
		h.t.Error("the app is still at home")
	}
	h.server.cli("check", "--all-nodes")
}
