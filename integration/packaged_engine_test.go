//go:build release

package integration

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

// engineImage has busybox and the probe.
const engineImage = "localhost/base"

// packagedEngine is a node with Docker or podman, which run only in the node's network namespace and
// private system folders, and a second node whose containers ctr makes.
type packagedEngine struct {
	*node
	peer   *node
	client string // the engine's command
}

// newPackagedEngine installs the unpacked packages of an engine on the first of two nodes. The nodes'
// upstream resolver knows nas.office.test.
func newPackagedEngine(t *testing.T, engine string) *packagedEngine {
	t.Helper()
	testx.NeedContainerd(t, testx.V1)
	need.Programs(t, "unshare", "iptables", "tar")
	dir := t.TempDir()
	packages := testx.Unpacked(t, engine)
	if out, err := exec.Command("cp", "-rs", packages+"/usr", packages+"/etc", dir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	const resolvConf = "nameserver 192.0.2.254\n"
	writeEngineFile(t, filepath.Join(dir, "etc/resolv.conf"), resolvConf)

	lan := testx.NewLAN(t, 2)
	a := newNode(t, lan, 0, nodeOptions{through: []string{"unshare", "-m", "sh", "-c", ownFolders, dir}})
	a.folders, a.env = dir, append(os.Environ(), a.addressEnv())
	b := &packagedEngine{node: a, peer: newNode(t, lan, 1, nodeOptions{}), client: "/usr/bin/" + engine}
	officeResolver(t, lan.Outside, "192.0.2.254:53", []byte{192, 0, 2, 254})
	a.background(lan.Outside, probe, "respond", "nas", "80")
	a.startDNS(resolvConf)
	a.resolvConf = filepath.Join(a.dir, "resolv.conf")
	return b
}

// within runs a program on the node, without the settings of this machine's user: DOCKER_HOST or a
// context would lead to another engine.
func (b *packagedEngine) within(args ...string) (string, error) {
	r := b.runProgram("env", append([]string{"-i", "HOME=" + b.folders, "PATH=/usr/sbin:/usr/bin:/sbin:/bin"}, args...)...)
	if r.code != 0 {
		return r.stdout + r.stderr, fmt.Errorf("%s: %v", strings.Join(args, " "), r)
	}
	return r.stdout + r.stderr, nil
}

// sh runs a program on the node and returns its trimmed output.
func (b *packagedEngine) sh(args ...string) string {
	b.t.Helper()
	out, err := b.within(args...)
	if err != nil {
		b.t.Fatalf("%v\n%s", err, b.tail())
	}
	return strings.TrimSpace(out)
}

// engine runs docker or podman.
func (b *packagedEngine) engine(args ...string) string {
	b.t.Helper()
	return b.sh(append([]string{b.client}, args...)...)
}

// importImage makes engineImage, with more programs in /bin.
func (b *packagedEngine) importImage(programs ...string) {
	b.t.Helper()
	const script = `set -e; root=$0; mkdir -p "$root/bin"; cp "$(command -v busybox)" "$@" "$root/bin"
for applet in sh cat head nc ip sleep; do ln -s busybox "$root/bin/$applet"; done; tar -C "$root" -cf "$root.tar" .`
	root := filepath.Join(b.t.TempDir(), "root")
	b.sh(append([]string{"sh", "-c", script, root, probe}, programs...)...)
	b.engine("import", root+".tar", engineImage)
}

// serve starts a container that answers on port 80 with its name, and returns its id.
func (b *packagedEngine) serve(name string, flags ...string) string {
	b.t.Helper()
	out := strings.Fields(b.engine(append(append([]string{"run", "-d", "--name", name}, flags...), engineImage, "/bin/probe", "respond", name, "80")...))
	return out[len(out)-1] // after any warnings
}

// answeredBy waits until a call is answered by the server of that name.
func (b *packagedEngine) answeredBy(want, what string, call func() (string, error)) {
	b.t.Helper()
	b.eventually(what+" is answered by "+want, func() error {
		out, err := call()
		if err == nil && !strings.HasPrefix(out, want+" ") {
			err = fmt.Errorf("the answer is %q", strings.TrimSpace(out))
		}
		return err
	})
}

// calls waits until the engine's container reaches the server want under a name, by Go's resolver
// and by glibc's.
func (b *packagedEngine) calls(container, name, want string) {
	b.t.Helper()
	for _, client := range [][]string{{"/bin/probe", "call", name + ":80"}, {"/bin/nc", "-w", "3", name, "80"}} {
		b.answeredBy(want, container+": "+strings.Join(client, " "), func() (string, error) {
			return b.within(append([]string{b.client, "exec", container}, client...)...)
		})
	}
}

// calledAs waits until the peer's container reaches the server want under each name.
func (b *packagedEngine) calledAs(container, want string, names ...string) {
	b.t.Helper()
	for _, name := range names {
		b.answeredBy(want, container+"'s call of "+name, func() (string, error) { return b.peer.exec(container, "probe", "call", name+":80") })
	}
}

// published waits until a port of the node leads from the LAN to the server want.
func (b *packagedEngine) published(port, want string) {
	b.t.Helper()
	b.answeredBy(want, "port "+port, func() (string, error) { return b.outside.Output(probe, "call", "192.0.2.1:"+port) })
}

// unknown waits until the peer's DNS server denies a name.
func (b *packagedEngine) unknown(name string) {
	b.t.Helper()
	b.peer.asker("db").becomes(name + ".default.stellar.internal")
}

func (b *packagedEngine) restartAgent() {
	b.t.Helper()
	if err := b.stopAgent(syscall.SIGTERM); err != nil {
		b.t.Fatal(err)
	}
	b.startAgent()
	b.awaitReady()
}

// officeResolver serves at an address of ns. It knows nas.office.test and wiki.team.test.
func officeResolver(t *testing.T, ns *testx.NetNS, at string, nas net.IP) {
	t.Helper()
	var c net.PacketConn
	if err := ns.Do(func() (err error) { c, err = net.ListenPacket("udp4", at); return err }); err != nil {
		t.Fatal(err)
	}
	s := &dns.Server{PacketConn: c, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, m *dns.Msg) {
		r, q := new(dns.Msg).SetReply(m), m.Question[0]
		r.RecursionAvailable = true
		if q.Name != "nas.office.test." && q.Name != "wiki.team.test." {
			r.Rcode = dns.RcodeNameError
		} else if q.Qtype == dns.TypeA {
			r.Answer = []dns.RR{&dns.A{Hdr: dns.RR_Header{Name: q.Name, Rrtype: dns.TypeA, Class: dns.ClassINET}, A: nas}}
		}
		_ = w.WriteMsg(r)
	})}
	var serving sync.WaitGroup
	serving.Go(func() { _ = s.ActivateAndServe() }) // ends with the socket
	t.Cleanup(func() { _ = c.Close(); serving.Wait() })
}
