package packaging

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx/need"
)

// buildEpoch is the time of all files of packages made here.
const buildEpoch = "1700000000"

// TestVersion: dpkg orders our versions correctly, and so does `sort -V`, which `stellar node add` uses.
func TestVersion(t *testing.T) {
	t.Parallel()
	need.Programs(t, "bash", "dpkg", "date", "sed")
	deb, err := os.ReadFile("stage.sh")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, ok := strings.Cut(string(deb), "package_version() {")
	body, _, ok2 := strings.Cut(rest, "\n}\n")
	if !ok || !ok2 {
		t.Fatal("stage.sh has no package_version")
	}
	last := "0.0.0~20991231000000.17c3baa8" // The packages of release 0.1.0 have this form.
	for i, v := range []string{"v0.2.0-rc.1", "v0.2.0", "v0.2.0+ffff1234", "v0.2.0+0000abcd", "v0.2.0+0000abcd-dirty", "v0.2.1-rc.1", "v0.2.1", "v0.10.0"} {
		script := fmt.Sprintf("SOURCE_DATE_EPOCH=$((%s + %d)); package_version() {%s\n}; package_version %s", buildEpoch, i, body, v)
		out, err := exec.Command("bash", "-c", script).Output()
		if err != nil {
			t.Fatalf("%s: %v", v, err)
		}
		got := strings.TrimSpace(string(out))
		if err := exec.Command("dpkg", "--compare-versions", last, "lt", got).Run(); err != nil {
			t.Errorf("%s, of %s, is not later than %s", got, v, last)
		}
		sort := exec.Command("sort", "--version-sort", "--check", "--unique")
		sort.Stdin = strings.NewReader(last + "\n" + got)
		if out, err := sort.CombinedOutput(); err != nil {
			t.Errorf("sort -V puts %s before %s: %s", got, last, out)
		}
		last = got
	}
}

// TestVersionWithoutTag: a build has the number of the file VERSION, which is the changelog's first release. Builds of
// different commits have different versions.
func TestVersionWithoutTag(t *testing.T) {
	t.Parallel()
	need.Programs(t, "bash", "git", "make")
	clone := t.TempDir()
	files := map[string]string{}
	for _, name := range []string{"Makefile", "VERSION", "CHANGELOG.md"} {
		data, err := os.ReadFile(filepath.Join("..", name))
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(clone, name), data, 0o644); err != nil {
			t.Fatal(err)
		}
		files[name] = string(data)
	}
	number := strings.TrimSpace(files["VERSION"])
	if first := regexp.MustCompile(`(?m)^## .*`).FindString(files["CHANGELOG.md"]); first != "## "+number {
		t.Errorf("the changelog begins with %q, and the file VERSION has %s", first, number)
	}

	script := exec.Command("bash", "-ec", `
		version() { make -s --eval 'version: ; @echo $(VERSION)' version; }
		commit() { git add . && git -c user.name=test -c user.email=test@example.com commit -q --allow-empty -m "$1"; }
		version; git init -q; commit one; version; commit two; version; echo >>CHANGELOG.md; version`)
	script.Dir, script.Env = clone, []string{"PATH=" + os.Getenv("PATH")}
	out, err := script.Output()
	if err != nil {
		t.Fatal(err)
	}
	want := strings.ReplaceAll(`^N\nN\+(\w{8})\nN\+(\w{8})\nN\+\w{8}-dirty\n$`, "N", "v"+regexp.QuoteMeta(number))
	if commits := regexp.MustCompile(want).FindStringSubmatch(string(out)); commits == nil || commits[1] == commits[2] {
		t.Errorf("the versions without git, of two commits and of a changed checkout are:\n%s", out)
	}
}
