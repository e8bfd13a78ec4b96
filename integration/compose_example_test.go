//go:build release

package integration

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// standIns are busybox under the names of the example's images. Each answers with its service,
// and with what the next one, which it takes from the example's settings, answers.
func standIns(t *testing.T) []testx.Image {
	t.Helper()
	relay := func(name, next string) string {
		return `mkdir -p /tmp/cgi-bin; printf '#!/bin/sh\necho; echo ` + name + ` $(wget -qO- http://%s/)\n' ` + next + ` >/tmp/cgi-bin/index.cgi; chmod +x /tmp/cgi-bin/index.cgi`
	}
	var images []testx.Image
	for name, script := range map[string]string{
		"caddy:2":     relay("proxy", `"$5"`),
		"wordpress:6": relay("app", `"$WORDPRESS_DB_HOST"`),
		"mariadb:11":  `echo db "$MARIADB_PASSWORD" >/tmp/index.html`,
	} {
		img := testx.MustBusybox(t).WithLabels("docker.io/library/"+name, nil)
		program, _, _ := strings.Cut(name, ":")
		script = "#!/bin/sh\ntrap exit TERM\n" + script + "\nhttpd -f -h /tmp & wait\n"
		img.Files, img.Args = append(img.Files, testx.File{Path: "bin/" + program, Mode: 0o755, Data: []byte(script)}), []string{program}
		images = append(images, img)
	}
	return images
}

// TestComposeExample runs examples/blog on nerdctl with the commands of its guide, through reboots: the app and its
// database behind a NAT, the proxy on the public machine, which is the only voter.
func TestComposeExample(t *testing.T) {
	t.Parallel()
	read := func(name string) string {
		text, err := os.ReadFile("../" + name)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	var steps [][]string
	for _, step := range readSection(t, composeGuide, "Split a new project") {
		steps = append(steps, strings.Fields(strings.TrimPrefix(step.script, "stellar compose ")))
	}
	if len(steps) != 2 {
		t.Fatalf("the guide has the commands %v, want two of up", steps)
	}
	in, images, file := newLab(t), standIns(t), read("examples/blog/compose.yaml")
	server := in.newNode(nodeOptions{nerdctl: true, images: images}).atPublic(1)
	home := in.newNode(nodeOptions{nerdctl: true, images: images}).atSite(in.newSite(10), 12)
	server.startAgent("--init")
	server.awaitReady()
	home.startAgent()
	home.joinAt(server, "192.0.2.1")
	atServer, atHome := server.project("a", file), home.project("b", file)
	atHome.write(".env", "DB_PASSWORD=secret\n")

	atHome.compose(steps[0]...)
	atServer.refuses(7, "--join", slices.DeleteFunc(slices.Clone(steps[1]), func(arg string) bool { return arg == "--join" })...)
	atServer.compose(steps[1]...)
	if got := atServer.nerd("ps", "-a", "--format", "{{.Names}}"); got != "blog-proxy-1\n" {
		t.Errorf("the public machine has %s", got)
	}
	const answer = "proxy app db secret"
	atServer.serves(in.lan.Outside, "192.0.2.1", answer)
	db := atHome.endpointsOf("blog-db-1")[0].Address.String()
	if out, err := atServer.shell("blog-proxy-1", "timeout 1 ping -c1 db 2>/dev/null & timeout 1 wget -qO- http://"+db+"/ 2>/dev/null; wait"); strings.TrimSpace(out) != "" || err != nil {
		t.Errorf("the proxy resolves or reaches the database: %s%v", out, err)
	}
	atServer.compose("stop")
	atServer.compose("start") // app and db have no container here

	// While the server is off there is no leader.
	atServer.powerOff()
	atHome.compose("stop") // nerdctl's removal races with containerd's restart monitor
	atHome.compose("up", "-d", "--force-recreate", "app")
	atHome.gets("blog-app-1", map[string]string{"db": "db secret"})
	other := atHome.project("other", composeServer+"services: {web: {<<: *server}}\n")
	other.refuses(6, "leader", "up", "-d")
	if got := other.compose("ps", "-aq").stdout; got != "" {
		t.Errorf("a project without networks has the containers %s", got)
	}
	atServer.powerOn()
	atServer.serves(in.lan.Outside, "192.0.2.1", answer)

	atHome.powerOff()
	atHome.powerOn()
	atServer.serves(in.lan.Outside, "192.0.2.1", answer)

	// Soon after a reboot, down may find no leader yet.
	atServer.eventually("the networks stay for the machine at home", func() error {
		if r := atHome.compose("down"); strings.Contains(r.stderr, "warning:") {
			return errors.New(r.stderr)
		}
		return sameNames(atServer.projectNetworks("blog"), "blog-back", "blog-front")
	})
	atHome.eventually("no network is left", func() error {
		atServer.compose("down")
		return sameNames(atHome.projectNetworks("blog"))
	})
}
