//go:build release

package integration

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
)

// TestConnectUnderLoad connects and disconnects the networks of real Traefik and PostgreSQL while clients use them. No
// request or database session may fail, and `docker inspect` must not change.
func TestConnectUnderLoad(t *testing.T) {
	t.Parallel()
	need.Programs(t, "curl")
	p := newMachinePair(t, nodeOptions{docker: debianDocker, images: []testx.Image{debianPrograms(t)}})
	visit := p.startNotesAtHome()
	before := p.inspectNotes()
	clients := map[string]func() error{
		"requests through Traefik": visit,
		"inserts in one session":   p.openDatabaseSession("insert into visits default values returning 'ok';"),
		"new database sessions":    p.openDatabaseSession("\\connect\nselect 'ok';"),
	}
	change := func(args ...string) {
		p.home.stellarDocker(args...)
		if diff := cmp.Diff(before, p.inspectNotes()); diff != "" {
			p.t.Errorf("%v changes the output of docker inspect:\n%s", args, diff)
		}
	}
	p.whileClientsRun(clients, func() {
		// Several rounds give a client more chances to meet a half-finished change. In the middle of each round, the
		// app is in only one connected network.
		for range 3 {
			change("connect", "proxy", "notes_default")
			change("disconnect", "notes_default")
			change("disconnect", "proxy")
		}
	})
}

// startNotesAtHome starts Traefik, an app and its database on plain Docker. The returned function visits the app from
// the LAN, and fails unless the app sees Traefik's Docker address.
func (p *machinePair) startNotesAtHome() (visit func() error) {
	p.home.docker("network", "create", "proxy")
	traefik := p.home.project("traefik", homeTraefikProject(p.t))
	traefik.write("compose.override.yaml", `services: {traefik: {volumes: ["`+p.home.daemon.socket()+`:/var/run/docker.sock:ro"]}}`)
	traefik.plain("up", "-d")
	notes := p.home.project("notes", notesProject)
	notes.write(".env", "DB_PASSWORD=secret\n")
	notes.plain("up", "-d")
	p.home.docker("exec", "notes-app-1", "debian", "psql", "-h", "db", "-U", "postgres", "-c", "create table notes as select 'first note'; create table visits ()")
	proxy := p.home.docker("inspect", "--format", "{{.NetworkSettings.Networks.proxy.IPAddress}}", "traefik")
	visit = func() error {
		return checkPage(p.site.router, "192.168.1.12", "notes", "first note for 192.168.1.1 via "+proxy)
	}
	p.home.eventually("the app answers in the LAN", visit)
	return visit
}

// inspectNotes returns `docker inspect` of the containers and networks at home. It omits the health checks' log and the
// running `docker exec` commands, which change by themselves.
func (p *machinePair) inspectNotes() (objects []map[string]any) {
	p.t.Helper()
	if err := json.Unmarshal([]byte(p.home.docker("inspect", "traefik", "notes-app-1", "notes-db-1", "proxy", "notes_default")), &objects); err != nil {
		p.t.Fatal(err)
	}
	for _, object := range objects {
		state, _ := object["State"].(map[string]any)
		health, _ := state["Health"].(map[string]any)
		delete(health, "Log")
		delete(object, "ExecIDs")
		// Docker lists the mounts in random order.
		mounts, _ := object["Mounts"].([]any)
		mountSet := map[string]bool{}
		for _, mount := range mounts {
			mountSet[fmt.Sprint(mount)] = true
		}
		object["Mounts"] = mountSet
	}
	return objects
}

// openDatabaseSession starts psql in the app's container. Each call of the returned function runs the script, which must
// print "ok". Without a terminal, psql exits when it loses its connection.
func (p *machinePair) openDatabaseSession(script string) (run func() error) {
	ctx, kill := context.WithCancel(p.t.Context())
	cmd := exec.CommandContext(ctx, p.home.daemon.client(), "exec", "-i", "notes-app-1", "debian", "psql", "-qAt", "-v", "ON_ERROR_STOP=1", "-h", "db", "-U", "postgres")
	stdin, stdinErr := cmd.StdinPipe()
	stdout, stdoutErr := cmd.StdoutPipe()
	cmd.Env, cmd.Stderr = p.home.daemon.env(), cmd.Stdout
	p.t.Cleanup(func() {
		kill()
		_ = cmd.Wait() // The error only reports the kill.
	})
	if err := errors.Join(stdinErr, stdoutErr, cmd.Start()); err != nil {
		p.t.Fatal(err)
	}
	answers := bufio.NewReader(stdout)
	return func() error {
		defer time.AfterFunc(wait.Timeout, kill).Stop()
		_, writeErr := fmt.Fprintln(stdin, script)
		answer, err := answers.ReadString('\n')
		return errors.Join(writeErr, err, sameNames([]string{strings.TrimSpace(answer)}, "ok"))
	}
}

// whileClientsRun calls each client once before do, repeatedly during do, and once afterwards. Any error fails the test.
func (p *machinePair) whileClientsRun(clients map[string]func() error, do func()) {
	ctx, stop := context.WithCancel(p.t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	for name, call := range clients {
		if err := call(); err != nil {
			p.t.Fatalf("%s: %v", name, err)
		}
		running.Go(func() {
			count := 0
			for goesOn := true; goesOn; count++ {
				goesOn = chans.Sleep(ctx, 20*time.Millisecond)
				if err := call(); err != nil {
					p.t.Errorf("%s: %s: %v", time.Now().Format(time.StampMilli), name, err)
					return
				}
			}
			p.t.Logf("%d %s succeeded", count, name)
		})
	}
	do()
}
