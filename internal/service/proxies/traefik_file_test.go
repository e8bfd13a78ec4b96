package proxies

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

const readsDirectory = "traefik traefik --providers.file.directory=/d"

// restrictedRouter returns a file with a router that has a middleware and a further condition.
func restrictedRouter(host string) string {
	return fmt.Sprintf("http: {routers: {%s: {rule: 'Host(`%[1]s`) && ClientIP(`10.0.0.0/8`)', middlewares: [lan]}}}", host)
}

// editLater gives a path a time after the start of a fakeProcess.
func editLater(t *testing.T, path string) {
	t.Helper()
	if err := os.Chtimes(path, time.Time{}, time.Now().Add(2*time.Hour)); err != nil {
		t.Fatal(err)
	}
}

// wantOneGap checks that a proxy has exactly one gap, with a text in its reason. An empty text stands for no gap.
func wantOneGap(t *testing.T, name string, p Proxy, want string) {
	t.Helper()
	gaps := p.Gaps(nil)
	hasWantedGap := len(gaps) == 1 && want != "" && strings.Contains(gaps[0].Reason, want)
	isComplete := len(gaps) == 0 && want == ""
	if !hasWantedGap && !isComplete {
		t.Errorf("%s: got the gaps %v, want %q", name, gaps, want)
	}
}

func TestListShowsOnlyLoadedProtection(t *testing.T) {
	t.Parallel()
	const restricted, open = " [lan] true", " [] false"
	for _, tt := range []struct {
		name, flags, edited string
		extraFile           string
		top, sub, gap       string
	}{
		{name: "no edit", top: restricted, sub: restricted},
		{name: "a watched file", edited: "/d/top.yml", top: restricted, sub: restricted},
		{name: "the watched folder", edited: "/d", top: restricted, sub: restricted},
		{name: "a file in a subfolder", edited: "/d/apps/sub.yml", top: restricted, sub: open, gap: "file /d/apps/sub.yml has changed"},
		{name: "a deletion in a subfolder", edited: "/d/apps", top: restricted, sub: restricted, gap: "folder /d/apps has changed"},
		{name: "no watch", flags: " --providers.file.watch=false", edited: "/d/top.yml", top: open, sub: restricted, gap: "does not watch its files"},
		{name: "beside a malformed file", edited: "/d/top.yml", extraFile: "a:\n\tb", top: open, sub: restricted, gap: "/d/z.yml is malformed"},
	} {
		procDir, root := fakeProcess(t, readsDirectory+tt.flags, "", map[string]string{
			"/d/top.yml": restrictedRouter("top"), "/d/apps/sub.yml": restrictedRouter("sub"), "/d/z.yml": tt.extraFile,
		})
		if tt.edited != "" {
			editLater(t, root+tt.edited)
		}
		p := findOne(t, procDir)
		wantOneGap(t, tt.name, p, tt.gap)
		routes, _ := p.Routes("tcp", 80, 80, nil)
		var got []string
		for _, r := range routes {
			got = append(got, fmt.Sprint(r.Host, " ", r.Middlewares, " ", r.Conditional))
		}
		if diff := cmp.Diff([]string{"sub" + tt.sub, "top" + tt.top}, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tt.name, diff)
		}
	}
}

// A copy that keeps its source's modification time is a change too.
func TestChangeWithOldModificationTime(t *testing.T) {
	t.Parallel()
	procDir, root := fakeProcess(t, readsDirectory, "", map[string]string{"/d/apps/sub.yml": ""})
	startedAtBoot := "7 (traefik)" + strings.Repeat(" 0", 21)
	if err := os.WriteFile(procDir+"/7/stat", []byte(startedAtBoot), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{"/d/apps/sub.yml", "/d/apps"} {
		if err := os.Chtimes(root+path, time.Time{}, time.Unix(1, 0)); err != nil {
			t.Fatal(err)
		}
	}
	wantOneGap(t, "an old modification time", findOne(t, procDir), "sub.yml has changed")
}

func TestVariablesInFiles(t *testing.T) {
	t.Parallel()
	for host, want := range map[string]string{
		`nas.{{ env "DOMAIN" }}`:             "nas.example",
		"{{env `DOMAIN`}}{{ env \"NONE\" }}": "example",
		`nas. {{- env "DOMAIN" -}} .lan`:     "nas.example.lan",
		`{{ env "TEMPLATE" }}`:               "{{x}}",
		`{{ env "DOMAIN" | upper }}`:         "",
		`{{ env "DOMAIN" }}{{ end }}`:        "",
		`{{ env "DOMAIN" }}{{ env "DOMAIN"`:  "",
	} {
		file := "# {{ env \"SECRET\" }}\r\nhttp:\r\n  routers:\r\n    nas:\r\n      rule: 'Host(`" + host + "`)'\r\n"
		procDir, _ := fakeProcess(t, readsDirectory, "DOMAIN=example DOMAIN=second TEMPLATE={{x}} SECRET=secret", map[string]string{"/d/a.yml": file})
		p := findOne(t, procDir)
		wantHosts, wantGap := []string{want + " []"}, ""
		if want == "" {
			wantHosts, wantGap = nil, "is a template"
		}
		wantOneGap(t, host, p, wantGap)
		if diff := cmp.Diff(wantHosts, hostsAt(p, 80)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", host, diff)
		}
	}
}

func TestLimitsOfFiles(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("m", 10_000)
	aliases := func(count int) string { return "{t: &t " + long + ", all: [" + strings.Repeat("*t,", count) + "]}" }
	nestedAliases := "a0: &a0 []\n"
	manyFiles := map[string]string{}
	for i := range 20 {
		nestedAliases += fmt.Sprintf("a%d: &a%[1]d [%s]\n", i+1, strings.Repeat(fmt.Sprintf("*a%d,", i), 9))
		manyFiles[fmt.Sprintf("/d/%d.yml", i)] = aliases(20)
	}
	inFolder := func(depth int) map[string]string {
		return map[string]string{"/d" + strings.Repeat("/f", depth) + "/a.yml": ""}
	}
	const expanded = "has more than 256 KiB with its aliases and variables expanded"
	for _, tt := range []struct {
		name  string
		files map[string]string
		want  string
	}{
		{"aliases within the limit", map[string]string{"/d/a.yml": aliases(20)}, ""},
		{"many aliases", map[string]string{"/d/a.yml": aliases(10_000)}, expanded},
		{"aliases in the static file", map[string]string{"/traefik.yml": aliases(10_000)}, expanded},
		{"aliases of aliases", map[string]string{"/d/a.yml": nestedAliases}, expanded},
		{"an alias of itself", map[string]string{"/d/a.yml": "a: &a [*a]"}, "more than 64 levels"},
		{"aliases in many files", manyFiles, "more than 2 MiB"},
		{"many variables", map[string]string{"/d/a.toml": strings.Repeat(`# {{ env "LONG" }}`, 100)}, expanded},
		{"one key many times", map[string]string{"/d/a.yml": "{" + strings.Repeat("a,", 1000) + "}"}, "is malformed"},
		{"a large file", map[string]string{"/d/a.yml": strings.Repeat("\n", maxFileBytes+1)}, "has more than 128 KiB"},
		{"the deepest folder", inFolder(maxFolderDepth), ""},
		{"a deeper folder", inFolder(maxFolderDepth + 1), "more than 8 levels"},
	} {
		procDir, _ := fakeProcess(t, readsDirectory, "LONG="+long, tt.files)
		wantOneGap(t, tt.name, findOne(t, procDir), tt.want)
	}
}

func TestGapNamesWhyFileIsUnreadable(t *testing.T) {
	t.Parallel()
	for want, create := range map[string]func(path string) error{
		"does not exist":             func(path string) error { return os.Symlink("gone", path) },
		"is not a regular file":      func(path string) error { return syscall.Mkfifo(path, 0o600) },
		"is behind an absolute link": func(path string) error { return os.Symlink("/d/empty", path) },
		"cannot be read (too many":   func(path string) error { return os.Symlink("a.yml", path) },
	} {
		procDir, root := fakeProcess(t, readsDirectory, "", map[string]string{"/d/empty": ""})
		if err := create(root + "/d/a.yml"); err != nil {
			t.Fatal(err)
		}
		wantOneGap(t, want, findOne(t, procDir), "its file /d/a.yml "+want)
	}
}
