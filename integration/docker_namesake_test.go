//go:build release

package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// databaseImage is busybox with a volume that only the image declares, as most databases' images have.
const databaseImage = "docker.io/stellar/database:test"

// newMeshPair starts two machines that have databaseImage and the managed network mesh.
func newMeshPair(t *testing.T) *machinePair {
	image := testx.MustBusybox(t)
	image.Name, image.Volumes = databaseImage, map[string]struct{}{"/data": {}}
	p := newMachinePair(t, nodeOptions{docker: newDocker, images: []testx.Image{image}})
	p.server.cli("network", "create", "mesh", "--docker")
	p.server.awaitDockerNetwork("mesh")
	p.home.awaitDockerNetwork("mesh")
	return p
}

// stack writes a project whose database answers with the machine's name. If network is not empty, the project uses only
// that external network.
func (b *node) stack(name, network string) *composeDir {
	file := composeServer + fmt.Sprintf("services: {app: {<<: *server}, db: {<<: *server, image: %q, environment: [WHO=%s]}}\n", databaseImage, b.name)
	if network != "" {
		file += "networks: {default: {name: " + network + ", external: true}}\n"
	}
	return b.project(name, file)
}

// TestJoinStartsNoSecondDatabase joins two projects of the home without service names. `stellar compose` has started one
// of them, and plain `docker compose` the other.
func TestJoinStartsNoSecondDatabase(t *testing.T) {
	t.Parallel()
	p := newMeshPair(t)
	p.home.stack("shop", "").compose("up", "-d")
	p.home.stack("wiki", "mesh").plain("up", "-d")
	for name, network := range map[string]string{"shop": "", "wiki": "mesh"} {
		p.home.awaitAttached(name + "-app-1")
		p.home.awaitAttached(name + "-db-1")
		p.server.awaitName(name + "-db-1")
		onServer := p.server.stack(name, network)
		wantOutput(t, onServer.try("up", "-d", "--join"), 0, "Service db stays on "+p.home.name)
		onServer.compose("up", "-d", "--join")
		onServer.plain("up", "-d")
		onServer.hasContainers("app")
		p.server.fetches(name+"-app-1", "db", p.home.name)
		p.home.fetches(name+"-app-1", "db", p.home.name)
	}
	p.server.findsExactly("--all-nodes")
}

// awaitName waits until this machine's DNS server has a name, for each of the given nodes.
func (b *node) awaitName(name string, nodes ...string) {
	b.t.Helper()
	b.eventually("the name "+name+" is known", func() error {
		out, err := b.run("dns", "ls")
		if err != nil {
			return err
		}
		var fields []string
		for line := range strings.Lines(out) {
			if strings.HasPrefix(line, name+".") {
				fields = append(fields, strings.Fields(line)...)
			}
		}
		isMissing := func(node string) bool { return !slices.Contains(fields, node) }
		if len(fields) == 0 || slices.ContainsFunc(nodes, isMissing) {
			return fmt.Errorf("the names are:\n%s", out)
		}
		return nil
	})
}

// fetches waits until a Docker container gets an answer from a host. Several requests must then all get the wanted page.
func (b *node) fetches(container, host, want string) {
	b.t.Helper()
	var pages string
	b.eventually(container+" reaches "+host, func() (err error) {
		pages, err = b.daemon.do("exec", container, "sh", "-ec", "for i in 1 2 3 4 5 6; do timeout 5 wget -qO- http://"+host+"/; done >/tmp/pages; sort -u /tmp/pages")
		return err
	})
	if pages != want {
		b.t.Errorf("for %s on %s, %s leads to %q, want %q", container, b.name, host, pages, want)
	}
}
