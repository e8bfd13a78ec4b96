//go:build release

package packaging

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
)

// freshRoot is a Debian that debootstrap has made, unpacked once.
var freshRoot = sync.OnceValues(func() (string, error) {
	dir := filepath.Join(sharedDir, "debian")
	_, err := run(".", nil, "./bed.sh", "debian", dir)
	return dir, err
})

// twoDebians boots two fresh Debians on one link, both with the host name "bed". The user admin of
// the server may log in to the machine as `ssh two`, and may use sudo on both. mounts are the server's.
func twoDebians(t *testing.T, mounts ...string) (server, machine *bed) {
	t.Helper()
	need.Root(t)
	need.Programs(t, "debootstrap", "busybox")
	root := must(t, freshRoot)
	server, machine = bootSystemd(t, "BED_ROOT="+root, "BED_MOUNTS="+strings.Join(mounts, "\n")), bootSystemd(t, "BED_ROOT="+root)
	if _, err := run(".", nil, "ip", "link", "add", "eth0", "netns", strconv.Itoa(server.pid), "type", "veth", "peer", "name", "eth0", "netns", strconv.Itoa(machine.pid)); err != nil {
		t.Fatal(err)
	}
	image, err := testx.Busybox()
	if err != nil {
		t.Fatal(err)
	}
	var archive bytes.Buffer
	if err := image.WriteTar(&archive); err != nil {
		t.Fatal(err)
	}
	for i, b := range []*bed{server, machine} {
		b.env = []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root", "TMPDIR=/tmp"}
		b.connect(fmt.Sprintf("192.0.2.%d/24", i+1))
		if err := os.WriteFile(b.path("/root/image.tar"), archive.Bytes(), 0o600); err != nil {
			t.Fatal(err)
		}
		b.run("sh", "-ec", `echo '127.0.0.1 localhost bed' >/etc/hosts; ctr images import /root/image.tar
			useradd -m -s /bin/bash admin; echo admin:secret | chpasswd; echo 'admin ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/admin
			systemctl start systemd-user-sessions ssh`)
	}
	key := server.types(`mkdir .ssh; ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519; printf 'Host two\nHostName 192.0.2.2\n' >.ssh/config
		ssh-keyscan 192.0.2.2 >.ssh/known_hosts 2>/dev/null; cat .ssh/id_ed25519.pub`)
	machine.types("mkdir .ssh; echo '" + key + "' >.ssh/authorized_keys")
	return server, machine
}

func asAdmin(script string) []string {
	return []string{"runuser", "--login", "admin", "--command", "set -e; " + script}
}

// types runs a script as the user admin.
func (b *bed) types(script string) string {
	b.t.Helper()
	return b.run(asAdmin(script)...)
}

// typesLogged is types for a command whose output is worth reading, and must have the given texts.
func (b *bed) typesLogged(code int, script string, want ...string) {
	b.t.Helper()
	out, err := b.try(asAdmin(script)...)
	b.t.Logf("$ %s\n%s", script, out)
	got := 0
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		got = exit.ExitCode()
	}
	if got != code || slices.ContainsFunc(want, func(text string) bool { return !strings.Contains(out, text) }) {
		b.t.Fatalf("exit code %d, want %d and the texts %q", got, code, want)
	}
}

// typesPassword runs a command on a terminal, and answers its prompt for the remote sudo.
func (b *bed) typesPassword(command string) {
	b.t.Helper()
	log := filepath.Join(b.t.TempDir(), "terminal")
	cmd := b.command(b.t.Context(), asAdmin("script -qefc '"+command+"' /dev/null")...)
	screen, err := os.Create(log)
	if err != nil {
		b.t.Fatal(err)
	}
	cmd.Stdout, cmd.Stderr = screen, screen
	keyboard, err := cmd.StdinPipe()
	if err == nil {
		err = errors.Join(cmd.Start(), screen.Close())
	}
	if err != nil {
		b.t.Fatal(err)
	}
	wait.Until(b.t, "the command asks for the password", func() error {
		if text, err := os.ReadFile(log); !bytes.Contains(text, []byte("Password for sudo on two: ")) {
			return errors.Join(err, errors.New(string(text)))
		}
		return nil
	})
	_, err = io.WriteString(keyboard, "secret\n")
	err = errors.Join(err, cmd.Wait())
	text, readErr := os.ReadFile(log)
	b.t.Logf("$ %s\n%s", command, text)
	if err != nil || readErr != nil || bytes.Contains(text, []byte("secret")) || bytes.Count(text, []byte("Password")) != 1 {
		b.t.Fatalf("it has failed, asked twice or shown the password: %v", errors.Join(err, readErr))
	}
}

// reachByName starts a web server on each machine, and has each fetch the other's page by name.
func reachByName(server, machine *bed) (remove func()) {
	server.t.Helper()
	on := map[string]*bed{"web": server, "db": machine}
	for name, b := range on {
		b.run("ctr", "run", "-d", "--label", "stellar.io/network=true", testx.BusyboxName, name, "sh", "-c", "echo I am "+name+" >/tmp/index.html; exec httpd -f -h /tmp")
	}
	fetches := 0
	for from, to := range map[string]string{"web": "db", "db": "web"} {
		wait.Until(server.t, from+" reaches "+to, func() error {
			fetches++
			page, err := on[from].try("ctr", "tasks", "exec", "--exec-id", strconv.Itoa(fetches), from, "wget", "-q", "-O", "-", "http://"+to)
			if err == nil && page != "I am "+to+"\n" {
				err = errors.New(page)
			}
			return err
		})
	}
	return func() {
		for name, b := range on {
			b.run("sh", "-ec", "ctr tasks rm -f $0; ctr containers rm $0", name)
		}
	}
}

// leaves ends the membership, once the addresses of removed containers are free.
func (b *bed) leaves() {
	b.t.Helper()
	wait.Until(b.t, "the node leaves", func() error {
		_, err := b.try("stellar", "cluster", "leave", "--yes")
		return err
	})
}

// ourTraces is traces without the files of logins, sudo and rpm, and without shared directories.
func (b *bed) ourTraces() traces {
	b.t.Helper()
	all := b.traces()
	all["files"] = slices.DeleteFunc(all["files"], func(line string) bool { return !strings.Contains(line, "stellar") })
	return all
}

func (b *bed) noValidToken() {
	b.t.Helper()
	if tokens := b.run("stellar", "cluster", "token", "ls"); strings.Contains(tokens, "valid") {
		b.t.Errorf("a token is still valid:\n%s", tokens)
	}
}

// trustLink allows plain routes between twoDebians, whose link has public addresses.
const trustLink = "sudo stellar cluster set encrypt=remote"

// TestNodeAdd: one fresh Debian gets the package, and adds another. That one is then upgraded by a
// package, and installed and removed in each format.
func TestNodeAdd(t *testing.T) {
	t.Parallel()
	server, machine := twoDebians(t)
	server.typesLogged(0, "sudo apt-get install -y "+server.put(packageOf(t, oldVersion, "deb")), "sudo stellar cluster init")
	server.types("sudo stellar cluster init; " + trustLink + "; echo '# of the server' | sudo tee -a /etc/stellar/config.toml")
	before := machine.ourTraces()

	machine.run("sh", "-ec", "systemctl stop containerd; rm -f /run/containerd/containerd.sock; mv /usr/bin/containerd /root")
	server.typesLogged(7, "sudo stellar node add two --name two", "containerd is not installed", "`stellar node add two --name two --yes`")
	machine.run("sh", "-ec", "mv /root/containerd /usr/bin; systemctl start containerd")
	foreign, err := pack("..", must(t, builtPrograms), t.TempDir(), []string{"VERSION=" + oldVersion, "ARCH=riscv64"}, "deb") // Only its label differs.
	if err != nil {
		t.Fatal(err)
	}
	server.typesLogged(7, "sudo stellar node add two --name two --package "+server.put(foreign), "wrong architecture", "riscv64")
	server.typesLogged(7, "sudo stellar node add two", "already has a node named bed", "--name")
	machine.same(before, machine.ourTraces())

	const failing = "sudo stellar node add two --name typo --server 192.0.2.1:1"
	server.typesLogged(3, failing, "Installing Stellar 0.1.0", "connection refused")
	for _, tt := range []struct{ found, want string }{{"0.10.0", "0.10.0"}, {"0.1.0~rc.1", "0.1.0"}} { // only an older copy is replaced
		machine.run("sed", "-i", "s/^[^ ]*/"+tt.found+"/", "/usr/share/stellar/release")
		server.typesLogged(3, failing)
		machine.run("grep", "-F", tt.want+" ", "/usr/share/stellar/release")
	}
	server.noValidToken()
	machine.run("sh", "-c", "echo 'admin ALL=(ALL) ALL' >/etc/sudoers.d/admin")
	server.typesPassword("sudo stellar node add two --name two --advertise 192.0.2.2")
	machine.run("sh", "-c", "echo 'admin ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/admin")
	removeContainers := reachByName(server, machine)
	config := machine.run("cat", "/etc/stellar/config.toml")
	if strings.Contains(config, "of the server") || !strings.Contains(config, `advertise = "192.0.2.2"`) {
		t.Errorf("the new node's configuration:\n%s", config)
	}
	agent := machine.pidOfAgent()
	server.typesLogged(0, "sudo stellar node add two --name two", "already installed", "direct to two")
	if machine.pidOfAgent() != agent {
		t.Error("repeating the command has restarted the agent")
	}

	// Without a terminal, dpkg fails if it wants to ask about the configuration.
	machine.run("sh", "-ec", "touch /usr/lib/stellar/stale; echo usr/lib/stellar/stale >>/usr/lib/stellar/installed; apt-get install -y "+machine.put(packageOf(t, newVersion, "deb")))
	machine.run("sh", "-ec", "test ! -e /usr/lib/stellar/stale; test ! -e /usr/lib/stellar/installed; stellar wait ready")
	if machine.run("cat", "/etc/stellar/config.toml") != config || machine.pidOfAgent() == agent {
		t.Error("the package has changed the configuration, or left the old agent running")
	}
	machine.typesLogged(1, "sudo /usr/lib/stellar/setup uninstall", "with apt")
	removeContainers()
	machine.leaves()
	machine.run("apt-get", "purge", "-y", "stellar")
	machine.same(before, machine.ourTraces())

	for _, format := range []struct{ extension, remove string }{
		{"deb", "apt-get purge -y stellar"},
		{"rpm", "/usr/lib/stellar/setup purge; rpm -e stellar"},
		{"tar.gz", "/usr/lib/stellar/setup uninstall --purge"},
	} {
		first, upgrade := server.put(packageOf(t, oldVersion, format.extension)), server.put(packageOf(t, newVersion, format.extension))
		server.typesLogged(0, "sudo stellar node add two --name two --role node --package "+first, "direct to two")
		server.typesLogged(0, "sudo stellar node add two --package "+upgrade, "direct to two")
		machine.run("sh", "-ec", "grep -q ^0.2.0 /usr/share/stellar/release; systemctl is-enabled stellar stellar-dns")
		machine.leaves()
		machine.run("sh", "-ec", format.remove)
		machine.same(before, machine.ourTraces())
	}
	server.noValidToken()
}

// TestMakeInstall is TestNodeAdd's main path from a clone of HEAD, with the new node in routed mode.
func TestMakeInstall(t *testing.T) {
	t.Parallel()
	dirs, err := run(".", nil, "go", "env", "GOROOT", "GOMODCACHE", "GOCACHE")
	if err != nil {
		t.Fatal(err)
	}
	mounts := strings.Split(dirs, "\n")
	server, machine := twoDebians(t, mounts[0]+":/usr/local/go", mounts[1]+":/root/go/pkg/mod", mounts[2]+":/root/.cache/go-build")
	bare := filepath.Join(t.TempDir(), "stellar.git")
	if _, err := run("..", nil, "sh", "-ec", `git clone -q --bare --single-branch --no-local . "$0"; cp -r "$0" "$1"`, bare, server.path("/srv/")); err != nil {
		t.Fatal(err)
	}
	server.run("chown", "-R", "admin", "/srv/stellar.git")
	before := server.ourTraces()
	server.typesLogged(0, "git clone -q file:///srv/stellar.git src; cd src; sudo make install; sudo stellar cluster init; "+trustLink, "is installed")
	machine.run("sh", "-ec", `mkdir /etc/stellar; echo 'mode = "routed"' >/etc/stellar/config.toml`)
	server.typesLogged(0, "sudo stellar node add two --name two", "direct to two")
	reachByName(server, machine)()
	server.typesLogged(0, "sudo stellar node inspect two", "routed")
	machine.leaves()

	server.typesLogged(0, "cd src; sudo make uninstall; test ! -e /usr/bin/stellar; sudo make install; sudo stellar wait ready; sudo stellar node ls", "bed*")
	server.typesLogged(0, "cd src; sudo make uninstall PURGE=1; cd; rm -r -f src")
	server.same(before, server.ourTraces())
}
