//go:build release

package packaging

import (
	"bytes"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

// The versions under which the tests pack this checkout's programs.
const oldVersion, candidateVersion, newVersion = "v0.1.0", "v0.2.0-rc.1", "v0.2.0"

// sharedDir holds what is made once for all tests: programs, releases and a fresh Debian.
var sharedDir string

func TestMain(m *testing.M) {
	var err error
	if sharedDir, err = os.MkdirTemp("", "stellar-packaging-"); err != nil {
		log.Fatal(err)
	}
	m.Run()
	if err := os.RemoveAll(sharedDir); err != nil {
		log.Fatal(err)
	}
}

// builtPrograms builds this checkout, and returns the directory of its programs.
var builtPrograms = sync.OnceValues(func() (string, error) {
	dir := filepath.Join(sharedDir, "bin")
	return dir, build("..", dir, nil)
})

// releases returns a directory for a web server at releasesURL. For each version it has the three formats of the package,
// and the install script.
var releases = sync.OnceValues(func() (string, error) {
	bin, err := builtPrograms()
	if err != nil {
		return "", err
	}
	dir := filepath.Join(sharedDir, "releases")
	for _, version := range []string{oldVersion, candidateVersion, newVersion} {
		out := filepath.Join(dir, version)
		if _, err := pack("..", bin, out, []string{"VERSION=" + version}, "deb", "rpm", "tar"); err != nil {
			return "", err
		}
		if _, err := run(".", nil, "./assets.sh", out, releasesURL+version); err != nil {
			return "", err
		}
	}
	return dir, nil
})

// must returns the result of a step that runs once for all tests.
func must(t *testing.T, shared func() (string, error)) string {
	t.Helper()
	need.Programs(t, "dpkg-deb", "git")
	path, err := shared()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// packageOf returns the file of a release that has the extension deb, rpm or tar.gz.
func packageOf(t *testing.T, version, extension string) string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(must(t, releases), version, "*."+extension))
	if err != nil || len(files) != 1 {
		t.Fatalf("release %s has the files %q: %v", version, files, err)
	}
	return files[0]
}

// build builds the programs of a checkout as `make build` does.
func build(checkout, out string, env []string) error {
	// The stamp of the checkout's commit would be all that differs outside one.
	_, err := run(checkout, append(env, "CGO_ENABLED=0"), "go", "build", "-tags="+testx.BuildTags, "-trimpath", "-buildvcs=false",
		"-ldflags=-s -w -X main.version="+oldVersion, "-o", out+"/", "./cmd/...")
	return err
}

// pack makes packages of the programs in bin, and returns their paths as lines. env must set VERSION.
func pack(checkout, bin, out string, env []string, formats ...string) (string, error) {
	return run(checkout, append(env, "SOURCE_DATE_EPOCH="+buildEpoch), "./packaging/pack.sh", append([]string{bin, out}, formats...)...)
}

// copyCheckout copies this checkout's files into dir, where git knows nothing of them.
func copyCheckout(t testing.TB, dir string) {
	t.Helper()
	const script = `mkdir -p "$0"; git ls-files -z --cached --others --exclude-standard | tar --null -T - --ignore-failed-read -c | tar -x -C "$0"`
	if _, err := run("..", nil, "bash", "-eo", "pipefail", "-c", script, dir); err != nil {
		t.Fatal(err)
	}
}

func run(dir string, env []string, name string, args ...string) (string, error) {
	cmd := exec.Command(name, args...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), env...)
	var said bytes.Buffer
	cmd.Stderr = &said
	text, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", cmd, err, said.Bytes())
	}
	return strings.TrimSpace(string(text)), nil
}

// TestLintian: no finding, also no pedantic one, but the overridden.
func TestLintian(t *testing.T) {
	t.Parallel()
	need.Programs(t, "lintian")
	out, err := exec.Command("lintian", "--allow-root", "--tag-display-limit", "0", "--display-info", "--pedantic", packageOf(t, oldVersion, "deb")).CombinedOutput()
	if err != nil || len(bytes.TrimSpace(out)) > 0 {
		t.Errorf("lintian: %v\n%s", err, out)
	}
}

// TestReproducible: the programs and the packages are the same bytes when they are
// built in another directory, at another time, by a compiler that remembers
// nothing.
func TestReproducible(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	other := filepath.Join(dir, "another", "and", "longer", "place")
	copyCheckout(t, other)
	nfpm, err := run(".", nil, "./nfpm.sh")
	if err != nil {
		t.Fatal(err)
	}
	env := []string{"GOCACHE=" + filepath.Join(dir, "cache"), "NFPM=" + nfpm, "VERSION=" + oldVersion}
	out := filepath.Join(dir, "out")
	if err := build(other, out, env); err != nil {
		t.Fatal(err)
	}
	if _, err := pack(other, out, out, env, "deb", "rpm", "tar"); err != nil {
		t.Fatal(err)
	}
	files := []string{packageOf(t, oldVersion, "deb"), packageOf(t, oldVersion, "rpm"), packageOf(t, oldVersion, "tar.gz")}
	for _, name := range []string{"stellar", "stellar-runc", "stellar-cni", "stellar-cni-ipam"} {
		files = append(files, filepath.Join(must(t, builtPrograms), name))
	}
	for _, file := range files {
		a, err1 := os.ReadFile(file)
		b, err2 := os.ReadFile(filepath.Join(out, filepath.Base(file)))
		if err1 != nil || err2 != nil || !bytes.Equal(a, b) {
			t.Errorf("%s differs: %d and %d bytes (%v, %v)", filepath.Base(file), len(a), len(b), err1, err2)
		}
	}
}
