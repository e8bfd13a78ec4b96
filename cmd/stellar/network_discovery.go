package main

import (
	"fmt"
	"io"
	"path/filepath"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/project"
)

const discoveryUsage = "serve a read-only Docker socket on every node with the network's containers and labels, for proxies such as Traefik"

// proxyComposeLines tells the user how to connect Traefik to the discovery socket. The %s stands for the socket's
// directory.
const proxyComposeLines = `
With the settings below, Traefik publishes only the containers with the label traefik.enable=true.
If Traefik has a configuration file, it ignores its command line: put both settings into that file.
Add these lines to the proxy's compose file, in place of its mount of Docker's socket:

services:
  traefik:
    command:
      - --providers.docker.endpoint=unix:///run/discovery/docker.sock
      - --providers.docker.exposedbydefault=false
    volumes: ["%s:/run/discovery:ro"]
`

const proxyNetworkLines = `    networks: [%[1]q]
networks:
  %[1]q: {external: true}
`

// printDiscoverySetup prints instructions after the user has enabled discovery for a network. It lists the containers
// that a reverse proxy can see through the discovery socket, and the lines to add to the proxy's compose file.
func printDiscoverySetup(w io.Writer, d api.NetworkDetail) {
	socket := d.DiscoverySocket
	if socket == nil {
		return
	}
	fmt.Fprintf(w, "\nA proxy that reads the socket can publish every container of %s, on any machine.", d.Name)
	if len(socket.Containers) == 0 {
		fmt.Fprintln(w, " The socket lists none yet.")
	} else {
		fmt.Fprintln(w, " The socket lists:")
	}
	printDiscovered(w, socket.Containers)
	if len(socket.Routes) > 0 {
		fmt.Fprintln(w, "Their labels give Traefik these host names:")
		printRoutes(w, socket.Routes)
	}
	if len(socket.LeftOut) > 0 {
		fmt.Fprintln(w, "The socket leaves out these labelled containers, so the proxy will not have their routes and middlewares:")
		printDiscovered(w, socket.LeftOut)
	}
	for _, note := range socket.Notes {
		fmt.Fprintln(w, "Note:", printable(note))
	}
	for _, problem := range socket.Problems {
		fmt.Fprintln(w, "Warning:", printable(problem))
	}
	fmt.Fprintf(w, proxyComposeLines, printable(filepath.Dir(socket.Path)))
	if project.IsPlaceholder(d.Project) {
		fmt.Fprintf(w, "\nAdd the proxy to the Docker network that is connected to %s; `stellar docker ls` shows it.\n", d.Name)
		return
	}
	if d.Project != "" {
		fmt.Fprintf(w, "\nAdd the proxy to the network %s of project %s.\n", d.Name, printable(d.Project))
		return
	}
	fmt.Fprintf(w, proxyNetworkLines, d.Name)
	if !d.Docker {
		fmt.Fprintln(w, "\nStart the proxy with `stellar compose up -d`.")
	}
}

func printDiscovered(w io.Writer, containers []api.DiscoveredContainer) {
	for _, c := range containers {
		fmt.Fprintln(w, printable(fmt.Sprintf("  %s on %s (%s)", c.Name, c.Node, c.State)))
	}
}

// discoveryText formats a network's discovery setting for display. The result is normally the discovery socket's path.
// If that path is unknown, the result is "on". If discovery is off, the result is empty.
func discoveryText(d api.NetworkDetail) string {
	switch {
	case d.DiscoverySocket != nil:
		return d.DiscoverySocket.Path
	case d.Discovery:
		return "on"
	}
	return ""
}
