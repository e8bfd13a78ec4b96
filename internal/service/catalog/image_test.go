//go:build faults || release

package catalog

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/service/traefik"
	"stellar.io/stellar/internal/testx/traefiktest"
	"stellar.io/stellar/internal/testx/wait"
	"stellar.io/stellar/ipam"
)

// TestTraefikWithVariablesGetsGuards configures Traefik only by variables. The guard must exist also after an upgrade
// from a release that has saved empty settings for that Traefik.
func TestTraefikWithVariablesGetsGuards(t *testing.T) {
	t.Parallel()
	lab := newTraefikLab(t)
	const labels = "http.routers.admin.middlewares=lan@file http.routers.admin.entrypoints=web http.routers.open.entrypoints=web"
	a := startNodes(t, nil, []directory.Container{lab.appWithAdmin("vault", labels)})
	proxy := traefiktest.Start(t, lab.ns, traefiktest.Options{Dir: lab.dir, Environment: traefiktest.Variables(traefikFlags(a.socket())...)})
	awaitPage(t, proxy, "vault", "/", "vault@b")
	if got := proxy.Visit("vault", "/admin"); got != "status 418" {
		t.Errorf("the path with the missing middleware answers %q", got)
	}
	const missing = "lan@file, which this node's Traefik lacks"
	a.warns(missing)

	a.stop()
	file := newStateFile(a.cfg.DataDir)
	saved, err := file.load()
	if err != nil {
		t.Fatal(err)
	}
	saved.Readers[ipam.DefaultNetwork][0].Settings = traefik.Static{}.Reader()
	if err := atomicfile.WriteJSON(file.Path, saved); err != nil {
		t.Fatal(err)
	}
	a.start()
	a.warns(missing)
}

// TestFindingsAboutFiles follows a middleware from a file while the other machine gains a Traefik, and while a second
// file is malformed.
func TestFindingsAboutFiles(t *testing.T) {
	t.Parallel()
	lab := newTraefikLab(t)
	a := startNodes(t, nil, []directory.Container{lab.appWithAdmin("notes", "http.routers.admin.middlewares=gzip@file")})
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(lab.dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	start := func() *traefiktest.Traefik {
		return lab.startTraefik(a.socket(), "http: {middlewares: {gzip: {compress: {}}}}", "--providers.file.directory="+lab.dir)
	}
	proxy := start()
	awaitPage(t, proxy, "notes", "/admin", "notes@b")
	if checks := a.keeper.Load().Checks(); len(checks) > 0 {
		t.Errorf("while node b has no Traefik: %v", checks)
	}
	newTraefikLab(t).startTraefik(a.peer.socket(), "")
	a.warns("gzip@file, and this node's Traefik applies its own definition")

	proxy.Stop()
	write("nas.yml", "http:\n  routers:\n\tsecret: {}\n")
	proxy = start()
	awaitPage(t, proxy, "notes", "/admin", "status 418")
	warnings := a.reasons(cause.Discovery, api.Warn)
	if len(a.keeper.Load().Checks()) != 1 || !strings.Contains(warnings, "nas.yml of this node's Traefik is malformed") || strings.Contains(warnings, "secret") {
		t.Errorf("with a malformed file: %v", a.keeper.Load().Checks())
	}
	write("nas.yml", "")
	awaitPage(t, proxy, "notes", "/admin", "notes@b")
	if warnings := a.reasons(cause.Discovery, api.Warn); warnings != "" {
		t.Errorf("after the fix: %s", warnings)
	}
}

// The image's entry point executes Traefik only after the event for the container's start.
func TestLocalTraefikThatStartsAfterItsContainer(t *testing.T) {
	t.Parallel()
	lab := newTraefikLab(t)
	socket, snapshot, began := lab.serve(nil), new(directory.Snapshot), time.Now()
	var local localTraefik
	local.update(snapshot, socket, began)
	proxy := lab.startTraefik(socket, "")
	wait.Until(t, "Traefik listens", func() error {
		if got := proxy.Visit("none", "/"); got != "status 404" {
			return errors.New(got)
		}
		return nil
	})
	local.update(snapshot, socket, began.Add(entryPointTime))
	if !local.readsDocker || !local.recheckAt.IsZero() {
		t.Errorf("after the second scan: %+v", local)
	}
}
