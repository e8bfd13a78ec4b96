//go:build release

package packaging

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"go.yaml.in/yaml/v3"

	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
)

// unattendedFile returns the code block of the manual's section on cloud-init and Ansible that begins with firstLine.
func unattendedFile(t *testing.T, firstLine string) string {
	t.Helper()
	page, err := os.ReadFile("../docs/cluster.md")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, found := strings.Cut(string(page), "\n"+firstLine+"\n")
	if !found {
		t.Fatalf("the manual has no block that begins with %q", firstLine)
	}
	block, _, _ := strings.Cut(rest, "```")
	return firstLine + "\n" + block
}

// write creates a file in the bed.
func (b *bed) write(path, content string, mode fs.FileMode) {
	b.t.Helper()
	b.run("mkdir", "-p", filepath.Dir(path))
	if err := os.WriteFile(b.path(path), []byte(content), mode); err != nil {
		b.t.Fatal(err)
	}
}

// plainEnvironment replaces the variables of the test's environment that name this machine's directories.
var plainEnvironment = []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root", "TMPDIR=/tmp"}

// workstation is the machine on which Ansible runs. Its bridge is the LAN of the managed machines.
type workstation struct {
	*bed
	publicKey string
}

func startWorkstation(t *testing.T) workstation {
	t.Helper()
	b := startBed(t, "sh", "BED_NO_SYSTEMD=1")
	b.env = plainEnvironment
	key := b.run("sh", "-ec", `ip link add lan up type bridge; ip address add 10.0.0.1/24 dev lan
		mkdir -p /root/.ssh; mount -t tmpfs -o mode=700 tmpfs /root/.ssh; cd /root/.ssh
		ssh-keygen -q -t ed25519 -N '' -f id_ed25519; cat id_ed25519.pub`)
	return workstation{bed: b, publicKey: key}
}

// bootMachine boots a machine with containerd at 10.0.0.HOST. The workstation can log in there as admin, who may use sudo.
func (w workstation) bootMachine(host int) *bed {
	w.t.Helper()
	sshd, err := filepath.Abs("../.cache/sshd/root")
	if err != nil {
		w.t.Fatal(err)
	}
	need.Programs(w.t, sshd+"/usr/sbin/sshd")
	b := bootSystemd(w.t, "BED_ROOT=/", "BED_MOUNTS="+sshd+":/mnt/sshd") // BED_ROOT gives the machine an ID of its own.
	b.env = plainEnvironment
	name, address := fmt.Sprintf("m%d", host), fmt.Sprintf("10.0.0.%d", host)
	if _, err := run(".", nil, "ip", "link", "add", name, "netns", strconv.Itoa(w.pid), "type", "veth", "peer", "name", "eth0", "netns", strconv.Itoa(b.pid)); err != nil {
		w.t.Fatal(err)
	}
	w.run("ip", "link", "set", name, "master", "lan", "up")
	b.run("sh", "-ec", `hostname "$0"; echo "127.0.0.1 localhost $0" >/etc/hosts
		ip address add "$1/24" dev eth0; ip link set eth0 up; ip route add default via 10.0.0.1
		systemctl start containerd
		cp -rn /mnt/sshd/usr /mnt/sshd/etc /; chmod u+s /usr/bin/sudo
		id sshd || useradd --system sshd
		useradd -m -p '*' -s /bin/sh admin; echo 'admin ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/admin
		echo "$2" >/etc/ssh/keys; ssh-keygen -q -t ed25519 -N '' -f /etc/ssh/bed_key; mkdir /run/sshd
		/usr/sbin/sshd -f /dev/null -h /etc/ssh/bed_key -o AuthorizedKeysFile=/etc/ssh/keys -o 'Subsystem=sftp internal-sftp'`,
		name, address, w.publicKey)
	w.run("sh", "-ec", `echo "$0 $1" >>/root/.ssh/known_hosts`, address, b.run("cat", "/etc/ssh/bed_key.pub"))
	return b
}

// destroyMachine switches a machine of bootMachine off, and forgets its host key.
func (w workstation) destroyMachine(b *bed, host int) {
	w.t.Helper()
	w.run("ip", "link", "delete", fmt.Sprintf("m%d", host))
	if err := syscall.Kill(b.pid, syscall.SIGKILL); err != nil {
		w.t.Fatal(err)
	}
	w.run("ssh-keygen", "-R", fmt.Sprintf("10.0.0.%d", host))
}

var subnetField = regexp.MustCompile(`"subnet": "[^"]+"`)

var recapLine = regexp.MustCompile(`(?m)^\S+ +: ok=\d+ +changed=(\d+) `)

// play runs the playbook, and returns how many hosts report a change, and how many report none.
func (w workstation) play(inventory string) (changed, unchanged int) {
	w.t.Helper()
	out := w.run("ansible-playbook", "--inventory", inventory, "--user", "admin", "--timeout", "120", "--diff", "/srv/site.yaml")
	w.t.Log(out)
	if strings.Contains(out, strings.TrimSpace(w.run("cat", "/srv/secret"))) {
		w.t.Error("Ansible has printed the secret")
	}
	for _, host := range recapLine.FindAllStringSubmatch(out, -1) {
		if host[1] == "0" {
			unchanged++
		} else {
			changed++
		}
	}
	return changed, unchanged
}

// followCloudConfig writes the files of the manual's cloud-config and runs its commands, in cloud-init's order. The
// machine has no internet, so the caller provides the package instead of the download.
func (b *bed) followCloudConfig(text string) {
	b.t.Helper()
	var config struct {
		Files    []struct{ Path, Permissions, Content string } `yaml:"write_files"`
		Commands []string                                      `yaml:"runcmd"`
	}
	if err := yaml.Unmarshal([]byte(text), &config); err != nil {
		b.t.Fatal(err)
	}
	for _, file := range config.Files {
		b.write(file.Path, file.Content, 0o644)
		if file.Permissions != "" {
			b.run("chmod", file.Permissions, file.Path)
		}
	}
	for _, command := range config.Commands {
		if !strings.HasPrefix(command, "curl ") {
			b.run("sh", "-ec", command)
		}
	}
}

// TestPlaybook lets Ansible run the manual's playbook twice on three machines, and again after one of them was reinstalled.
// A fourth machine then joins by the manual's cloud-config.
func TestPlaybook(t *testing.T) {
	t.Parallel()
	need.Root(t)
	need.Programs(t, "ansible-playbook", "ssh", "openssl")
	deb := packageOf(t, oldVersion, "deb")
	w := startWorkstation(t)
	founder := w.bootMachine(11)
	w.bootMachine(12)
	third := w.bootMachine(13)
	w.write("/srv/site.yaml", unattendedFile(t, "- hosts: all"), 0o644)
	w.write("/srv/config.toml", unattendedFile(t, "[cluster]"), 0o644)
	w.run("sh", "-ec", `cp "$0" /srv/stellar.deb; openssl rand -hex 32 >/srv/secret`, w.put(deb))

	const inventory = "10.0.0.13,10.0.0.12,10.0.0.11"
	if changed, _ := w.play(inventory); changed != 3 {
		t.Fatalf("the first run has changed %d machines, want 3", changed)
	}
	agent := founder.pidOfAgent()
	if _, unchanged := w.play(inventory); unchanged != 3 {
		t.Errorf("the second run has left %d machines unchanged, want 3", unchanged)
	}
	if founder.pidOfAgent() != agent {
		t.Error("the second run has restarted the agent")
	}
	wait.Until(t, "the listed machines are voters", func() error {
		status, err := founder.try("stellar", "status")
		if err == nil && !strings.Contains(status, "3 voters") {
			return fmt.Errorf("the status is:\n%s", status)
		}
		return err
	})

	subnet := func() string {
		return subnetField.FindString(founder.run("stellar", "node", "inspect", "m13", "--linearizable", "-o", "json"))
	}
	before := subnet()
	w.destroyMachine(third, 13)
	w.bootMachine(13)
	if changed, _ := w.play(inventory); changed != 1 {
		t.Errorf("the run after a reinstallation has changed %d machines, want 1", changed)
	}
	if after := subnet(); after != before || before == "" {
		t.Errorf("the reinstalled machine has %q, and had %q", after, before)
	}

	worker := w.bootMachine(21)
	worker.run("cp", worker.put(deb), "/root/stellar.deb")
	token := strings.TrimSpace(founder.run("stellar", "cluster", "token", "create", "--role", "node"))
	worker.followCloudConfig(strings.Replace(unattendedFile(t, "#cloud-config"), "TOKEN", token, 1))
	node := founder.run("stellar", "node", "inspect", "m21", "--linearizable", "-o", "json")
	if !strings.Contains(node, `"role": "node"`) {
		t.Errorf("the unlisted machine is no worker node:\n%s", node)
	}

	// Containers can read the user data, so nothing in it may admit a further machine.
	next := w.bootMachine(22)
	next.run("apt-get", "install", "-y", next.put(deb))
	next.write("/root/token", token, 0o600)
	if out, err := next.try("stellar", "cluster", "join", "10.0.0.11", "--token-file", "/root/token"); err == nil || !strings.Contains(out+err.Error(), "used") {
		t.Errorf("a second join with the token of the user data: %v\n%s", err, out)
	}
}
