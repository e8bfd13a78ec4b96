package integration

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/traefiktest"
)

// discoveryPair has two Docker machines in a Stellar network named "public", which has discovery enabled.
type discoveryPair struct {
	*machinePair
	created composeResult // the result of `stellar network create`
	network string        // the network whose discovery sockets the helper methods query
}

func newDiscoveryPair(t testing.TB) *discoveryPair {
	t.Helper()
	b := &discoveryPair{machinePair: newMachinePair(t, nodeOptions{docker: debianDocker}), network: "public"}
	b.created = b.server.output(b.server.command("/", binary, "network", "create", "public", "--docker", "--discovery"))
	if b.created.code != 0 {
		t.Fatal(b.created)
	}
	b.home.awaitDockerNetwork("public")
	return b
}

func (n *node) discoverySocket(network string) string {
	return filepath.Join(n.dir, "run", "discovery", network, "docker.sock")
}

// at runs Docker's client against a node's discovery socket.
func (b *discoveryPair) at(n *node, args ...string) (string, error) {
	return b.server.daemon.do(append([]string{"-H", "unix://" + n.discoverySocket(b.network)}, args...)...)
}

// lists waits until `docker ps` shows exactly these containers, each as NAME@NODE.
func (b *discoveryPair) lists(n *node, want ...string) {
	b.t.Helper()
	slices.Sort(want)
	n.eventually("the discovery socket lists the containers", func() error {
		out, err := b.at(n, "ps", "--format", `{{.Names}}@{{.Label "stellar.io/node"}}`)
		if got := slices.Sorted(strings.FieldsSeq(out)); err != nil || !slices.Equal(got, want) {
			return fmt.Errorf("got %v, want %v: %w", got, want, err)
		}
		return nil
	})
}

func traefikExample(t testing.TB, name string) string {
	t.Helper()
	text, err := os.ReadFile("../examples/traefik/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// offlineTraefikExample returns examples/traefik/compose.yaml, adapted to the test machine m. Traefik runs as an
// ordinary user, has an additional TCP entry point and an unpublished API, and calls no service on the internet.
func offlineTraefikExample(m *node) string {
	file := regexp.MustCompile(`(?m)^.*--certificatesresolvers.*\n`).ReplaceAllString(traefikExample(m.t, "compose.yaml"), "")
	const nextFlag = "\n      - "
	return strings.NewReplacer(
		"docker.io/library/traefik:3", testx.BusyboxName+"\n    pull_policy: never\n    entrypoint: ["+traefikEntryPoint+"]\n    user: '1000'\n    stop_signal: SIGKILL",
		"tls.certresolver=letsencrypt", "tls=true"+nextFlag+"--global.checknewversion=false"+nextFlag+"--entrypoints.raw.address=:7000"+
			nextFlag+"--providers.providersthrottleduration=10ms"+nextFlag+"--api.insecure",
		`"80:80"`, `"80:80", "7000:7000"`,
		"/run/stellar", filepath.Join(m.dir, "run"),
		`"certificates:/data"`, `"`+strings.Join(traefikMounts(m.t), `", "`)+`"`,
	).Replace(file)
}

// startTraefik starts the compose project in examples/traefik on the server.
func (b *discoveryPair) startTraefik() {
	b.t.Helper()
	proxy := b.server.project("traefik", offlineTraefikExample(b.server))
	proxy.plain("up", "-d")
	b.t.Cleanup(func() {
		if b.t.Failed() {
			b.t.Log(proxy.try("logs", "--tail", "20"))
		}
	})
}

// traefikEntryPoint starts Traefik as its official image does, in a container with traefikMounts. Its arguments are
// flags, or else traefiktest.DefaultCommand.
const traefikEntryPoint = "/entrypoint.sh"

// traefikMounts returns the bind mounts that put the Traefik binary, traefikEntryPoint and the host's dynamic loader into
// a container. Importing these files as an image would take seconds.
func traefikMounts(t testing.TB) []string {
	mounts := []string{testx.Unpacked(t, "traefik") + "/usr/bin/traefik:/bin/traefik:ro", traefiktest.WriteEntryPoint(t) + ":" + traefikEntryPoint + ":ro"}
	loaders, _ := filepath.Glob("/lib*/ld-linux*") // Glob fails only for a malformed pattern.
	for _, loader := range loaders {
		mounts = append(mounts, loader+":"+loader+":ro")
	}
	return mounts
}

// visit requests the URL from the server's public address, as a client on the simulated internet. It returns the
// response body for status 200, the status line for any other status, and the error text if the request fails.
func (b *discoveryPair) visit(url string) string {
	dial := func(_ context.Context, _, address string) (conn net.Conn, err error) {
		err = b.in.lan.Outside.Do(func() (err error) {
			conn, err = net.DialTimeout("tcp", "192.0.2.1"+address[strings.LastIndexByte(address, ':'):], 10*time.Second)
			return err
		})
		return conn, err
	}
	selfSigned := &tls.Config{InsecureSkipVerify: true}
	client := http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true, TLSClientConfig: selfSigned}}
	resp, err := client.Get(url)
	if err != nil {
		return err.Error()
	}
	defer func() { _ = resp.Body.Close() }() // A failed Close loses no data, because the body is only read.
	body, err := io.ReadAll(resp.Body)
	switch {
	case err != nil:
		return err.Error()
	case resp.StatusCode != http.StatusOK:
		return resp.Status
	}
	return strings.TrimSpace(string(body))
}

// serves requests the URL repeatedly until the set of responses equals want. The caller must sort want.
func (b *discoveryPair) serves(url string, want ...string) {
	b.t.Helper()
	b.server.eventually(url+" answers", func() error {
		var got []string
		for range 3 * len(want) {
			got = append(got, b.visit(url))
			if !slices.Contains(want, got[len(got)-1]) {
				break
			}
		}
		slices.Sort(got)
		if !slices.Equal(slices.Compact(got), want) {
			return fmt.Errorf("got %q, want %q", got, want)
		}
		return nil
	})
}

// underLoad sends HTTP requests in the background for as long as the callback runs. The map gives the expected response
// for each URL. Any other response fails the test.
func (b *discoveryPair) underLoad(answers map[string]string, do func()) {
	ctx, stop := context.WithCancel(b.t.Context())
	var visitors sync.WaitGroup
	defer visitors.Wait()
	defer stop()
	for url, want := range answers {
		visitors.Go(func() {
			count := 0
			for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
				count++
				if !b.answers(url, want) {
					return
				}
			}
			b.t.Logf("%d requests of %s succeeded", count, url)
		})
	}
	do()
}

func (b *discoveryPair) answers(url, want string) bool {
	got := b.visit(url)
	if got != want {
		b.t.Errorf("%s: %s answers %q, want %q", time.Now().Format(time.StampMilli), url, got, want)
	}
	return got == want
}

// routedApp returns the arguments of `run` for a container that answers with its name at NAME.example.com.
func routedApp(name string, flags ...string) []string {
	return slices.Concat([]string{
		"run", "-d", "--pull", "never", "--name", name, "--network", "public", "--stop-signal", "SIGKILL", "-l", "traefik.enable=true",
		"-l", fmt.Sprintf("traefik.http.routers.%s.rule=Host(`%[1]s.example.com`)", name),
		"-l", "traefik.http.services." + name + ".loadbalancer.server.port=80",
	}, flags, []string{testx.BusyboxName, "sh", "-c", "echo " + name + " >/tmp/index.html; exec httpd -f -h /tmp"})
}
