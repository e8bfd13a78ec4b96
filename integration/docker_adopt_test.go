//go:build release

package integration

import (
	"errors"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
)

// proxiedDocker is a cluster of one machine, whose agent reaches dockerd through a proxy that the test controls.
type proxiedDocker struct {
	*node
	proxy dockerProxy
}

func newProxiedDocker(t *testing.T) *proxiedDocker {
	b := &proxiedDocker{}
	b.node = newLab(t).newNode(nodeOptions{docker: debianDocker, prepareDocker: b.proxy.serve}).atPublic(1)
	b.initCluster()
	return b
}

// TestDockerAdoption covers the ways in which the first `stellar compose` could harm a running project.
func TestDockerAdoption(t *testing.T) {
	t.Parallel()
	b := newProxiedDocker(t)
	wantOutput(t, b.checkWithoutDockerd(), 0) // Docker is merely installed.
	b.downKeepsExternalNetwork()
	b.sudoKeepsMounts()
	b.sudoWarnsOfNewMount()
	b.overrideIsHarmless()
	b.hangupChangesNothing()
	b.newSettingsNeedConsent()
	b.keepsDenyRule()
	b.runsDeployScript()
	b.checkFailsWithoutDockerd()
}

func (b *proxiedDocker) downKeepsExternalNetwork() {
	b.docker("network", "create", "--label", "owner=me", "proxy_net")
	settings := func() string {
		return b.docker("network", "inspect", "--format", "{{.Labels}} {{.IPAM.Config}}", "proxy_net")
	}
	before := settings()
	project := b.project("site", composeServer+"services: {app: {<<: *server, networks: [proxy_net, default]}}\nnetworks: {proxy_net: {external: true}}")
	wantOutput(b.t, project.try("up", "-d", "--dry-run"), 0, "Network site_default would be created with Stellar's addresses", "proxy_net would be connected in place")
	for range 2 {
		project.compose("up", "-d")
		if b.isManaged("proxy_net") || !b.isManaged("site_default") {
			b.t.Error("up must manage the new network, and only that one")
		}
		project.compose("down")
		if names := b.docker("network", "ls", "--format", "{{.Name}}"); settings() != before || strings.Contains(names, "site_default") {
			b.t.Fatalf("after down, the external network has %s, want %s; the networks are:\n%s", settings(), before, names)
		}
	}
}

func (b *proxiedDocker) sudoKeepsMounts() {
	home, rootHome := b.t.TempDir(), b.t.TempDir()
	project := b.project("mounts", composeServer+`services:
  app: {<<: *server, volumes: ["~/data:/data", "${MEDIA:-./media}:/media", "cache:/cache", "${LOGS}:/logs"]}
volumes: {cache: {name: "cache-${USER}"}}`)
	project.write(".env", "LOGS=./logs\n")
	user := []string{"HOME=" + home, "MEDIA=" + home + "/films", "USER=ann", "SUDO_USER=ann"}
	wantOutput(b.t, project.with(user, "docker", "compose", "up", "-d"), 0)
	before := b.startTimes()
	for variable, rootValue := range map[string]string{"HOME": rootHome, "MEDIA": "", "USER": "root"} {
		r := project.with(append(user, variable+"="+rootValue), binary, "compose", "up", "-d")
		wantOutput(b.t, r, 7, "depends on $"+variable, "`sudo "+variable+`="$`+variable+"\"`")
	}
	if b.startTimes() != before || b.isManaged("mounts_default") {
		b.t.Fatal("a refused up has changed the project")
	}
	// Change the host paths of two mounts:
	//   - $LOGS changes on purpose, through an edit of .env. Stellar must accept this change.
	//   - $MEDIA changes by accident: it is unset, as under sudo, so the value in .env applies. Stellar must refuse
	//     this change.
	project.write(".env", "LOGS=./other\nMEDIA=./media\n")
	wantOutput(b.t, project.with(user, "sh", "-c", `env -u MEDIA "$0" compose up -d; exit`, binary), 7, "depends on $MEDIA")
	wantOutput(b.t, project.with(user, binary, "compose", "up", "-d"), 0)
	if mounts := b.docker("inspect", "--format", "{{.Mounts}}", "mounts-app-1"); !strings.Contains(mounts, home+"/data") || !strings.Contains(mounts, "/other") {
		b.t.Errorf("the mounts are %s", mounts)
	}
	root := append(user, "HOME="+rootHome)
	const hint = "docker compose up -d --no-deps app"
	wantOutput(b.t, project.with(root, binary, "compose", "up", "-d"), 7, hint)
	wantOutput(b.t, project.with(root, "sh", "-c", hint), 0)
	wantOutput(b.t, project.with(root, binary, "compose", "up", "-d"), 0)
}

func (b *proxiedDocker) sudoWarnsOfNewMount() {
	rootHome := b.t.TempDir()
	sudo := []string{"HOME=" + rootHome, "SUDO_USER=ann"}
	const file = composeServer + `services: {app: {<<: *server, volumes: ["~/data:/data"], secrets: [key], configs: [motd]}}
secrets: {key: {file: ./compose.yaml}}
configs: {motd: {file: ./compose.yaml}}`
	project := b.project("fresh", file)
	wantOutput(b.t, project.with(sudo, binary, "compose", "up", "-d"), 0, "warning: under sudo", "app mounts "+rootHome+"/data")
	project.write("compose.yaml", strings.Replace(file, "~/data", "~/moved", 1))
	if r := project.with(sudo, binary, "compose", "up", "-d"); r.code != 0 || strings.Contains(r.stderr, "warning:") {
		b.t.Errorf("an edit of a project that root has started: %v", r)
	}
}

func (b *proxiedDocker) overrideIsHarmless() {
	project := b.project("saved", composeServer+"services: {app: {<<: *server}}")
	project.plain("up", "-d")
	before := b.startTimes()
	wantOutput(b.t, project.try("override", "-o", "-"), 0, "services: {}", "saved_default is connected in place")

	const owner = 4321
	override, target := filepath.Join(project.path, "compose.override.yaml"), filepath.Join(b.t.TempDir(), "target")
	if err := errors.Join(os.Symlink(target, override), os.Chown(project.path, owner, owner)); err != nil {
		b.t.Fatal(err)
	}
	wantOutput(b.t, project.try("override"), 7, "symbolic link")
	if _, err := os.Stat(target); err == nil || b.startTimes() != before {
		b.t.Fatalf("override has followed the link, or has restarted a container: %v", err)
	}
	project.compose("override", "-o", "compose.stellar.yaml")
	var stat syscall.Stat_t
	if err := syscall.Stat(filepath.Join(project.path, "compose.stellar.yaml"), &stat); err != nil || stat.Uid != owner || stat.Gid != owner {
		b.t.Errorf("the override belongs to %d:%d (%v)", stat.Uid, stat.Gid, err)
	}
}

// newSettingsNeedConsent changes the settings of a managed network, which is the only reason for `up` to replace a network.
func (b *proxiedDocker) newSettingsNeedConsent() {
	const file = composeServer + "services: {app: {<<: *server}}\n"
	project := b.project("changed", file)
	project.compose("up", "-d")
	before := b.startTimes()
	project.write("compose.yaml", file+`networks: {default: {labels: {stellar.io/second-interface: "true"}}}`)
	wantOutput(b.t, project.unattended("stellar compose up -d"), 2, "Really restart changed-app-1?")
	if b.startTimes() != before || !b.isManaged("changed_default") {
		b.t.Fatal("a refused up has changed the project")
	}
	wantOutput(b.t, project.typed("stellar compose up -d"), 0, "is connected in place, because it has the label")
	b.docker("exec", "changed-app-1", "ip", "link", "show", "ethstellar0")

	project.write("compose.yaml", file)
	wantOutput(b.t, project.typed("docker compose down; stellar docker disconnect changed_default; stellar compose up -d"), 0)
	if !b.isManaged("changed_default") {
		b.t.Error("the manual's commands do not turn a connected network into a managed network")
	}
}

// keepsDenyRule keeps a project away from a device with a rule for Docker's addresses. The rule must hold after the first
// `stellar compose up`, for a running project, for a project that was down, and for a new project.
func (b *proxiedDocker) keepsDenyRule() {
	const file, device = composeServer + "services: {app: {<<: *server}}", "192.0.2.254"
	reachesDevice := func(project string) bool {
		_, err := b.daemon.do("exec", project+"-app-1", "ping", "-c1", "-W1", device)
		return err == nil
	}
	for _, c := range []struct {
		project, before string
		deniesPool      bool
	}{
		{project: "running", before: "true"},
		{project: "down", before: "docker compose down"},
		{project: "new", before: "docker compose down", deniesPool: true},
	} {
		name := "guest-" + c.project
		project := b.project(name, file)
		project.plain("up", "-d")
		if !reachesDevice(name) {
			b.t.Fatalf("%s does not reach the device without the rule", name)
		}
		source := b.docker("network", "inspect", "--format", "{{(index .IPAM.Config 0).Subnet}}", name+"_default")
		if c.deniesPool {
			source = "172.16.0.0/12"
		}
		rule := "DOCKER-USER -s " + source + " -d " + device + " -j DROP"
		wantOutput(b.t, project.unattended("iptables -I "+rule+"; "+c.before), 0)
		started := b.startTimes()
		wantOutput(b.t, project.unattended("stellar compose up -d"), 0, "is connected in place")
		b.docker("exec", name+"-app-1", "ip", "link", "show", "ethstellar0")
		if c.project == "running" && b.startTimes() != started {
			b.t.Error("up has restarted a container")
		}
		// Docker 26 does not give a project its former subnet again, so it escapes such a rule without Stellar too.
		subnet := b.docker("network", "inspect", "--format", "{{(index .IPAM.Config 0).Subnet}}", name+"_default")
		ruleApplies := c.deniesPool || subnet == source
		if b.isManaged(name+"_default") || ruleApplies && reachesDevice(name) {
			b.t.Errorf("%s has escaped the rule %s", name, rule)
		}
		wantOutput(b.t, project.unattended("iptables -D "+rule), 0)
	}
}

// hangupChangesNothing closes the output of `up -d` and sends SIGHUP, as a dropped SSH connection does. The command must still complete.
func (b *proxiedDocker) hangupChangesNothing() {
	project := b.project("hangup", composeServer+"services: {db: {<<: *server}, app: {<<: *server}}")
	cmd := project.composeCommand("up", "-d")
	output, err := cmd.StderrPipe()
	creating, hungUp := make(chan struct{}), make(chan struct{})
	b.proxy.intercept.Store(new(func(w http.ResponseWriter, r *http.Request, forward http.Handler) {
		if strings.HasSuffix(r.URL.Path, "/networks/create") {
			b.proxy.intercept.Store(nil)
			close(creating)
			<-hungUp
		}
		forward.ServeHTTP(w, r)
	}))
	if err := errors.Join(err, cmd.Start()); err != nil {
		b.t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	select {
	case err := <-ended:
		b.t.Fatalf("up has ended without creating a network: %v", err)
	case <-creating:
	}
	err = errors.Join(output.Close(), cmd.Process.Signal(syscall.SIGHUP))
	close(hungUp)
	if err := errors.Join(err, <-ended); err != nil {
		b.t.Fatal(err)
	}
	b.docker("exec", "hangup-app-1", "ping", "-c1", "db")
}

// checkWithoutDockerd stops dockerd, runs `stellar check`, and starts dockerd again. Meanwhile Docker's socket accepts
// connections, as under systemd, where each connection would start dockerd.
func (b *proxiedDocker) checkWithoutDockerd() composeResult {
	b.t.Helper()
	b.daemon.stop(syscall.SIGTERM)
	defer b.daemon.start(b.node)
	if err := os.RemoveAll(b.daemon.socket()); err != nil {
		b.t.Fatal(err)
	}
	listener, err := net.Listen("unix", b.daemon.socket())
	if err != nil {
		b.t.Fatal(err)
	}
	var connections atomic.Int64
	var accepting sync.WaitGroup
	accepting.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			connections.Add(1)
			_ = conn.Close() // Nothing was written.
		}
	})
	cmd := b.command("/", binary, "check", "-o", "json")
	cmd.Env = append(cmd.Env, "DOCKER_HOST=unix://"+b.daemon.socket())
	result := b.output(cmd)
	if err := listener.Close(); err != nil {
		b.t.Error(err)
	}
	accepting.Wait()
	if connections.Load() > 0 {
		b.t.Errorf("check has connected to the socket of the stopped dockerd: %v", result)
	}
	return result
}

// checkFailsWithoutDockerd expects a machine with a managed and a connected network of earlier steps.
func (b *proxiedDocker) checkFailsWithoutDockerd() {
	wantOutput(b.t, b.checkWithoutDockerd(), 5, `"docker-down"`, "hangup_default", "saved_default")
	if out := b.checkOutput(); strings.Contains(out, "dockerd does not run") {
		b.t.Errorf("the finding remains although dockerd runs:\n%s", out)
	}
}
