package docker

import (
	"context"
	"path/filepath"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/engine"
)

// warnDiscoveryReaders warns of each container that mounts the discovery socket of the given network. An empty name
// means all networks. After a revert or a disconnection, the socket lists none of this machine's Docker containers, so
// a proxy that reads the socket drops its routes.
func warnDiscoveryReaders(ctx context.Context, env *engine.Env, cl *client.Client, docker, network string) error {
	sockets, err := discoverySockets(ctx, cl)
	if api.CodeOf(err) == api.CodeNoLeader { // An agent that waits for a leader at its start lists no networks.
		if onDisk := env.DiscoverySockets(); len(onDisk) > 0 {
			sockets, err = onDisk, nil
		}
	}
	if network != "" {
		sockets = slices.DeleteFunc(sockets, func(path string) bool { return filepath.Base(filepath.Dir(path)) != network })
	}
	if err != nil || len(sockets) == 0 {
		return err
	}
	ids, err := engine.Client{docker}.Output(ctx, "ps", "--all", "--quiet")
	if err != nil {
		return err
	}
	containers, err := inspectContainers(ctx, docker, strings.Fields(string(ids)))
	for _, c := range containers {
		if i := slices.IndexFunc(sockets, c.mountsSocket); i >= 0 {
			env.Warn("the container %s mounts the discovery socket %s, which will list none of this machine's Docker containers afterwards; "+
				"if the container is a proxy, mount Docker's socket instead, or the proxy loses its routes", c.name(), sockets[i])
		}
	}
	return err
}

// discoverySockets returns the paths of this node's discovery sockets. A machine that is in no cluster has none.
func discoverySockets(ctx context.Context, cl *client.Client) (paths []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, engine.CallTimeout)
	defer cancel()
	networks, _, err := cl.Networks(ctx)
	if api.CodeOf(err) == api.CodeNotInitialized {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	for _, n := range networks {
		if !n.Discovery {
			continue
		}
		detail, err := cl.Network(ctx, n.Name)
		if err != nil {
			return nil, err
		}
		if detail.DiscoverySocket != nil {
			paths = append(paths, detail.DiscoverySocket.Path)
		}
	}
	return paths, nil
}

// mountsSocket reports whether the container mounts the socket at path, or a directory that contains the socket.
//
// Monitoring tools mount / or /run without reading the socket. A directory above the agent's run directory therefore
// counts only if the container's command or environment names the socket.
func (c container) mountsSocket(path string) bool {
	socket := resolveVarRun(path)
	runDir := filepath.Join(socket, "../../..") // The socket is RUNDIR/discovery/NETWORK/docker.sock.
	namesSocket := slices.ContainsFunc(slices.Concat(c.Config.Cmd, c.Config.Env), func(setting string) bool {
		return strings.Contains(setting, strings.TrimPrefix(socket, runDir))
	})
	for _, m := range c.Mounts {
		source := resolveVarRun(m.Source)
		if !isWithin(socket, source) {
			continue
		}
		if namesSocket || isWithin(source, runDir) {
			return true
		}
	}
	return false
}

// isWithin reports whether path is dir or lies below dir.
func isWithin(path, dir string) bool {
	relative, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(relative)
}

// resolveVarRun cleans path, and replaces the symbolic link /var/run by its target /run.
func resolveVarRun(path string) string {
	path = filepath.Clean(path)
	if isWithin(path, "/var/run") {
		return strings.TrimPrefix(path, "/var")
	}
	return path
}
