//go:build release

package integration

import (
	"os"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// TestUsernsRemapNames checks the names of a managed and a connected network under Docker's userns-remap. The agent has
// all privileges there, but a user namespace owns the network namespace of each container.
func TestUsernsRemapNames(t *testing.T) {
	t.Parallel()
	h := newMachinePair(t, nodeOptions{docker: debianDocker})
	server, home := h.server, h.home
	home.remapUsers()

	server.project("shop", usernsProject).compose("up", "-d", "proxy")
	home.project("shop", usernsProject).compose("up", "-d", "--join", "app")
	const notes = composeServer + "services: {proxy: {<<: *server, environment: {WHO: proxy}}, app: {<<: *server, environment: {WHO: app}}}"
	server.project("notes", notes).plain("up", "-d", "proxy")
	home.project("notes", notes).plain("up", "-d", "app")
	server.stellarDocker("connect", "notes_default")
	home.stellarDocker("connect", "--join", "notes_default")

	for _, project := range []string{"shop", "notes"} {
		app := project + "-app-1"
		home.prints(app, "xargs </proc/self/uid_map", "0 100000 65536")
		home.prints(app, "wget -qO- http://proxy/", "proxy")
		home.prints(app, "wget -qO- http://app/", "app")
		server.prints(project+"-proxy-1", "wget -qO- http://app/", "app")
	}
	home.awaitNoFindings()
}

// remapUsers restarts dockerd with userns-remap, so that the root of its containers is user 100000.
func (b *node) remapUsers() {
	b.t.Helper()
	b.daemon.stop(syscall.SIGTERM)
	// The command sees the machine's private /etc.
	wantOutput(b.t, b.output(b.command("/", "sh", "-c", "echo daemon:100000:65536 | tee /etc/subuid /etc/subgid")), 0)
	for _, dir := range []string{b.daemon.dir, b.containerd.Dir} { // The containers' root must reach their files.
		if err := os.Chmod(dir, 0o711); err != nil {
			b.t.Fatal(err)
		}
	}
	b.daemon.start(b, "--userns-remap", "daemon")
	b.daemon.load(testx.MustBusybox(b.t))
}
