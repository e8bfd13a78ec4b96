package pendingdel

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

var (
	web = Del{Network: "stellar", ContainerID: "web", Ifname: "eth0", NetNS: "/run/netns/web"}
	db  = Del{Network: "ptp", ContainerID: "../db", Ifname: "eth0", IPAMOnly: true}
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantListed(t *testing.T, q Queue, want ...Del) {
	t.Helper()
	got, err := q.List()
	must(t, err)
	byID := cmpopts.SortSlices(func(a, b Del) bool { return a.ContainerID < b.ContainerID })
	if diff := cmp.Diff(want, got, byID); diff != "" {
		t.Errorf("pending DELs (-want +got):\n%s", diff)
	}
}

func TestOneDelForEachAttachment(t *testing.T) {
	t.Parallel()
	q := Beside(filepath.Join(t.TempDir(), "agent.sock"))
	must(t, q.Remove(web))
	wantListed(t, q)
	withoutNetNS := web
	withoutNetNS.NetNS = ""
	for _, d := range []Del{withoutNetNS, web, db} {
		must(t, q.Add(d))
	}
	wantListed(t, q, web, db)
	must(t, q.Remove(withoutNetNS))
	wantListed(t, q, db)
}

func TestDelsSurviveReboot(t *testing.T) {
	t.Parallel()
	durable := filepath.Join(t.TempDir(), "pending")
	before := Beside(filepath.Join(t.TempDir(), "agent.sock"))
	must(t, before.Persist(durable))
	must(t, before.Add(web))

	after := Beside(filepath.Join(t.TempDir(), "agent.sock"))
	must(t, after.Add(db)) // The agent has not started yet.
	for range 2 {
		must(t, after.Persist(durable))
		wantListed(t, after, web, db)
	}
}

func TestAddWithoutInstallationStoresNothing(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	withoutRunDir := Beside(filepath.Join(dir, "run", "agent.sock"))
	must(t, withoutRunDir.Add(web))
	wantListed(t, withoutRunDir)

	withoutDataDir, durable := Beside(filepath.Join(dir, "agent.sock")), filepath.Join(dir, "data")
	must(t, withoutDataDir.Persist(durable))
	must(t, os.Remove(durable))
	must(t, withoutDataDir.Add(web))
	wantListed(t, withoutDataDir)
}

func TestDamagedFileHidesNoOtherDel(t *testing.T) {
	t.Parallel()
	q := Beside(filepath.Join(t.TempDir(), "agent.sock"))
	must(t, q.Add(web))
	must(t, os.WriteFile(q.path(db), []byte("{"), 0o600))
	if got, err := q.List(); err == nil || len(got) != 1 || got[0] != web {
		t.Errorf("List() = %v, %v; want %v and an error", got, err, web)
	}
}
