package integration

import (
	"fmt"
	"regexp"
	"strings"

	"stellar.io/stellar/internal/base/cause"
)

// torrentProject has an app in its own network and in proxy. Docker takes the default route from proxy, which sorts first.
const torrentProject = probeService + `
services:
  torrent: {<<: *probe, command: [probe, respond, torrent, "7000"], networks: {default: {}, proxy: {}}}
networks: {proxy: {external: true}}
`

const torrentContainer = "torrent-torrent-1"

// addExitForOneApp gives the exit to an app that shares the network proxy with Traefik and photos.
func (h *fullHomelab) addExitForOneApp() {
	h.home.saveProject("torrent", torrentProject)
	h.home.types("cd ~/torrent && docker compose up -d", "stellar docker connect torrent_default")
	h.server.types("stellar network set torrent-default --exit server")
	h.home.followBypassFix(h.server, "torrent")
}

// followBypassFix applies and returns the fix that `stellar check` prints for a project's service of the same name, whose
// default route avoids the exit. The terminal must be in the project's directory.
func (u *terminal) followBypassFix(server *terminal, project string) (fix string) {
	u.t.Helper()
	fix = u.awaitFinding(cause.ExitBypassed, project).Mend
	edit := fmt.Sprintf("in the compose file of %s, give the service %[1]s ", project)
	priority := regexp.MustCompile(edit + "`(.*)` in its network (.*?),").FindStringSubmatch(fix)
	external := regexp.MustCompile(edit + `the external network (\S+)`).FindStringSubmatch(fix)
	commands := quotedParts(fix)
	switch {
	case priority != nil:
		u.addToProject(project, fmt.Sprintf("services: {%s: {networks: {%s: {%s}}}}", project, priority[2], priority[1]))
	case external != nil:
		u.types(commands[0])
		server.types(commands[1])
		u.addExternalNetwork(project, external[1])
	default:
		u.t.Fatalf("the fix does not change the service %s: %s", project, fix)
	}
	u.types(commands[len(commands)-1])
	return fix
}

// addExternalNetwork adds a network to a project's service of the same name.
func (u *terminal) addExternalNetwork(project, network string) {
	u.addToProject(project, fmt.Sprintf("{services: {%s: {networks: {%s: {}}}}, networks: {%[2]s: {external: true}}}", project, network))
}

// quotedParts returns the parts of a text that stand between backticks.
func quotedParts(text string) (parts []string) {
	for i, part := range strings.Split(text, "`") {
		if i%2 == 1 {
			parts = append(parts, part)
		}
	}
	return parts
}
