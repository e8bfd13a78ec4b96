//go:build release

package integration

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

const postfixName = "docker.io/stellar/postfix:test"

// postfixStart configures Postfix for the domain $1, and runs it. Further arguments are settings. The mail for each
// domain's user anna is appended to /var/mail/anna.
const postfixStart = `set -e
domain=$1; shift
printf 'postfix:x:101:101::/var/spool/postfix:/bin/false\nnobody:x:65534:65534::/:/bin/false\n' >>/etc/passwd
printf 'postfix:x:101:\npostdrop:x:102:\nnogroup:x:65534:\n' >>/etc/group
cp /usr/share/postfix/master.cf.dist /etc/postfix/master.cf
touch /etc/postfix/main.cf
postconf -F '*/*/chroot=n'
postconf -e compatibility_level=3.6 maillog_file=/var/log/mail.log inet_protocols=ipv4 myhostname=mail.$domain \
	mydestination= mynetworks=127.0.0.0/8 alias_maps= smtpd_peername_lookup=no smtp_dns_support_level=disabled \
	virtual_mailbox_domains=$domain virtual_mailbox_maps=inline:{anna@$domain=anna} virtual_mailbox_base=/var/mail \
	virtual_uid_maps=static:1000 virtual_gid_maps=static:1000 "$@"
mkdir -p /var/log /var/mail /var/lib/postfix /var/spool/postfix/pid
chown 1000 /var/mail
cd /var/spool/postfix
mkdir -p active bounce corrupt defer deferred flush hold incoming maildrop private public saved trace
chown postfix * /var/lib/postfix
exec /usr/lib/postfix/sbin/master -i`

// postfixImage is busybox with Debian's Postfix and the libraries that it loads.
func postfixImage(t *testing.T) testx.Image {
	t.Helper()
	need.Programs(t, "ldd")
	root := testx.Unpacked(t, "postfix")
	sources := map[string]string{
		"bin/postconf":                     root + "/usr/sbin/postconf",
		"bin/postqueue":                    root + "/usr/sbin/postqueue",
		"bin/smtp-source":                  root + "/usr/sbin/smtp-source",
		"usr/share/postfix/master.cf.dist": root + "/usr/share/postfix/master.cf.dist",
	}
	daemons, _ := filepath.Glob(root + "/usr/lib/postfix/sbin/*") // The pattern is valid.
	for _, daemon := range daemons {
		sources["usr/lib/postfix/sbin/"+filepath.Base(daemon)] = daemon
	}
	libraryDirs, _ := filepath.Glob(root + "/usr/lib/*")
	ldd := exec.Command("ldd", root+"/usr/lib/postfix/sbin/smtpd")
	ldd.Env = append(os.Environ(), "LD_LIBRARY_PATH="+strings.Join(libraryDirs, ":"))
	libraries, err := ldd.Output()
	if err != nil {
		t.Fatal(err)
	}
	for _, match := range regexp.MustCompile(`(/\S+) \(0x`).FindAllStringSubmatch(string(libraries), -1) {
		library := match[1]
		sources["lib/"+filepath.Base(library)] = library
		if strings.Contains(library, "/ld-") {
			sources[library[1:]] = library
		}
	}
	img := testx.MustBusybox(t).WithLabels(postfixName, nil)
	img.Files = append(img.Files,
		testx.File{Path: "etc/postfix", Mode: fs.ModeDir | 0o755},
		testx.File{Path: "etc/services", Mode: 0o644, Data: []byte("smtp 25/tcp\n")},
		testx.File{Path: "start", Mode: 0o644, Data: []byte(postfixStart)})
	for path, source := range sources {
		data, err := os.ReadFile(source)
		if err != nil {
			t.Fatal(err)
		}
		img.Files = append(img.Files, testx.File{Path: path, Mode: 0o755, Data: data})
	}
	return img
}

const homeMailProject = `services:
  postfix:
    image: ` + postfixName + `
    pull_policy: never
    stop_signal: SIGKILL
    command: [sh, /start, home.test, "relayhost=[` + recipientAddress + `]"]
`

// TestExitDeliversMail runs Postfix at home, and at a provider that admits only the exit's address. The provider defers
// a mail from the home's address, and accepts it once the network has an exit. The answer arrives by a forwarded port.
// The server runs Docker and ufw.
func TestExitDeliversMail(t *testing.T) {
	t.Parallel()
	withPostfix := nodeOptions{docker: debianDocker, images: []testx.Image{postfixImage(t)}}
	in := newLab(t)
	server := in.newNode(nodeOptions{docker: debianDocker}).atPublic(1)
	home := in.newNode(withPostfix).atSite(in.newSite(10), 12)
	provider := in.newNode(withPostfix).atPublic(77)
	server.installFirewalls().sh("ufw allow 9640; ufw --force enable")
	server.initCluster()
	home.startAgent()
	home.joinAt(server, exitAddress)

	provider.docker("run", "-d", "--name", "postfix", "-p", "25:25", postfixName, "sh", "/start", "provider.test", "relayhost=["+exitAddress+"]",
		"smtpd_client_restrictions=permit_mynetworks, check_client_access inline:{"+exitAddress+"=OK}, defer")
	home.project("mail", homeMailProject).plain("up", "-d")
	home.stellarDocker("connect", "mail_default")
	atHome, atProvider := postfix{home, "mail-postfix-1"}, postfix{provider, "postfix"}

	atHome.submit("anna@home.test", "anna@provider.test", "question")
	atHome.awaitText("/var/log/mail.log", "["+homePublic+"]>: Client host rejected")

	server.cli("network", "set", "mail-default", "--exit", server.name)
	atHome.awaitDelivery(atProvider, "question", exitAddress)

	server.forward("25", "postfix")
	atProvider.submit("anna@provider.test", "anna@home.test", "answer")
	atProvider.awaitDelivery(atHome, "answer", recipientAddress)
	home.awaitNoFindings()
	server.awaitNoFindings()
}

// postfix is a container of postfixImage.
type postfix struct {
	*node
	container string
}

// submit queues a mail that is much larger than a packet.
func (p postfix) submit(from, to, subject string) {
	p.t.Helper()
	p.eventually("Postfix accepts the "+subject, func() error {
		_, err := p.daemon.do("exec", p.container, "smtp-source", "-f", from, "-t", to, "-S", subject, "-l", "200000", "127.0.0.1:25")
		return p.withLog(err)
	})
}

// awaitText waits until a file of the container has the text.
func (p postfix) awaitText(file, text string) {
	p.t.Helper()
	p.eventually(file+" has "+text, func() error {
		_, err := p.daemon.do("exec", p.container, "grep", "-qF", text, file)
		return p.withLog(err)
	})
}

// awaitDelivery retries the queue until the mail is in the recipient's mailbox. Its header must name the source address.
func (p postfix) awaitDelivery(recipient postfix, subject, source string) {
	p.t.Helper()
	p.eventually("the "+subject+" is delivered", func() error {
		p.docker("exec", p.container, "postqueue", "-f")
		_, err := recipient.daemon.do("exec", recipient.container, "grep", "-qx", "Subject: "+subject, "/var/mail/anna")
		return p.withLog(err)
	})
	lastHop := recipient.docker("exec", recipient.container, "grep", "-m", "1", "^Received: ", "/var/mail/anna")
	if !strings.Contains(lastHop, "["+source+"]") {
		p.t.Errorf("the %s has the header %q, want the address %s", subject, lastHop, source)
	}
}

// withLog adds the end of Postfix's log to an error.
func (p postfix) withLog(err error) error {
	if err == nil {
		return nil
	}
	log, logErr := p.daemon.do("exec", p.container, "tail", "/var/log/mail.log")
	return errors.Join(fmt.Errorf("%w\n%s", err, log), logErr)
}
