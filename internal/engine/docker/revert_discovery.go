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

// warnDiscoveryReaders warns of each container that mounts a discovery socket. After a revert, the socket lists none of
// this machine's Docker containers, so a proxy that reads the socket drops its routes.
func warnDiscoveryReaders(ctx context.Context, env *engine.Env, cl *client.Client, docker string) error {
	sockets, err := discoverySockets(ctx, cl)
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
			env.Warn("the container %s mounts the discovery socket %s, which lists none of this machine's Docker containers after the revert; "+
				"to keep a proxy's routes, give it Docker's socket again", c.name(), sockets[i])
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

// mountsSocket reports whether the container mounts the socket at path, or the socket's directory.
func (c container) mountsSocket(path string) bool {
	for _, m := range c.Mounts {
		source := filepath.Clean(m.Source)
		if strings.HasPrefix(source, "/var/run/") { // /var/run is a symbolic link to /run.
			source = strings.TrimPrefix(source, "/var")
		}
		if source == path || source == filepath.Dir(path) {
			return true
		}
	}
	return false
}
