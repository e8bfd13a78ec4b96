package integration

import (
	"fmt"
	"strings"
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
