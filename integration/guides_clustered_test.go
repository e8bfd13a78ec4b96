//go:build release

package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// clusteredGuide is relative to docs, as readPage expects.
const clusteredGuide = "../examples/clustered/README.md"

// clusteredFile returns a file of examples/clustered.
func clusteredFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile("../examples/clustered/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// ctrWithPrograms mounts Debian's programs into each new container, and then calls the next ctr in PATH. Its argument is
// the directory of etcd.
const ctrWithPrograms = `#!/bin/sh
PATH=${PATH#*:}
[ "$1" = run ] || exec ctr "$@"
shift
exec ctr run --mount type=bind,src=/usr,dst=/usr,options=rbind:ro --mount type=bind,src=%q,dst=/opt/etcd,options=rbind:ro "$@"
`

// membersImage stands in for the example's image, whose base needs a registry. It has the example's scripts, user and
// variables, and finds its programs in the mounts of ctrWithPrograms.
func membersImage(t *testing.T) testx.Image {
	t.Helper()
	dockerfile := clusteredFile(t, "Dockerfile")
	img := debianPrograms(t)
	img.Name = "localhost/members:1"
	for _, copied := range regexp.MustCompile(`(?m)^COPY --chmod=755 (.*) /(\S+)$`).FindAllStringSubmatch(dockerfile, -1) {
		names, dir := strings.Fields(copied[1]), copied[2]
		for _, name := range names {
			img = withFile(img, dir+name, clusteredFile(t, name))
		}
	}
	img.Files = append(img.Files, testx.File{Path: "var/lib/postgresql", Mode: os.ModeDir | 0o777})
	instruction := func(pattern string) string {
		match := regexp.MustCompile("(?m)^" + pattern + "$").FindStringSubmatch(dockerfile)
		if match == nil {
			t.Fatalf("the Dockerfile has no line %s", pattern)
		}
		return match[1]
	}
	postgres, _ := filepath.Glob("/usr/lib/postgresql/*/bin") // the pattern is valid
	img.User = instruction("USER (.*)")
	img.Env = append(strings.Fields(instruction("ENV (PG.*)")), "PATH="+postgres[0]+":/opt/etcd:/bin")
	return img
}

// TestClusteredGuide types the commands of examples/clustered with Debian's etcd and PostgreSQL on three nodes.
func TestClusteredGuide(t *testing.T) {
	t.Parallel()
	wrappers := t.TempDir()
	wrapper := fmt.Sprintf(ctrWithPrograms, filepath.Join(testx.Unpacked(t, "etcd3"), "usr/bin"))
	if err := os.WriteFile(filepath.Join(wrappers, "ctr"), []byte(wrapper), 0o755); err != nil {
		t.Fatal(err)
	}
	r := newLANReader(t, membersImage(t))
	machines := []*terminal{r.a, r.b, r.c}
	for _, u := range machines {
		u.path = wrappers + ":" + u.path
	}
	r.follow(slices.Concat(readSection(t, lanGuide, "1. Install"), readSection(t, lanGuide, "2. Form"))...)

	section := func(title string) []tutorialStep { return readSection(t, clusteredGuide, title) }
	etcd, postgres, promotion := section("2. Start etcd"), section("3. Start PostgreSQL"), section("4. Promote")
	if all := readGuide(t, clusteredGuide); len(slices.Concat(etcd, postgres, promotion)) != len(all) {
		t.Fatalf("the test does not know all steps of the guide: %+v", all)
	}

	// The page asks for the second and third member in words.
	for i, where := range []string{"on a", "on b", "on c"} {
		r.follow(tutorialStep{where: where, script: strings.ReplaceAll(etcd[0].script, "etcd1", fmt.Sprint("etcd", i+1))})
	}
	r.follow(etcd[1:]...)

	r.follow(postgres...)
	primary, standby := r.a.await("pg1", "attached").Address, r.b.await("pg2", "attached").Address
	var askers []*asker
	for i, u := range machines {
		asks := u.asker(fmt.Sprint("etcd", i+1))
		asks.becomes("db"+inDefault, primary)
		asks.becomes("pg2"+inDefault, standby)
		askers = append(askers, asks)
	}
	// A reader takes long enough for the row to reach the standby.
	r.follow(tutorialStep{where: "on a", script: "sudo ctr task exec --exec-id read pg1 psql -h pg2 -Atc 'table notes'\n", output: "first\n"})

	r.follow(promotion...)
	for _, asks := range askers {
		asks.becomes("db"+inDefault, standby)
	}

	// The first start takes over the running member, and the second is as after a boot.
	for range 2 {
		stop := r.a.startUnit(clusteredFile(t, "etcd1.service"))
		r.follow(etcd[1:]...)
		stop()
		r.c.repeatUntilShown(tutorialStep{script: "stellar service ls\n", output: "- etcd a … not-running -\n"})
	}
}

// startUnit runs the commands of a systemd unit in systemd's order. stop sends SIGTERM, and requires an exit code that
// the unit accepts.
func (u *terminal) startUnit(unit string) (stop func()) {
	u.t.Helper()
	values := func(key string) (list []string) {
		for _, match := range regexp.MustCompile("(?m)^"+key+"=(.*)$").FindAllStringSubmatch(unit, -1) {
			list = append(list, match[1])
		}
		return list
	}
	runAll := func(key string) {
		for _, command := range values(key) {
			if optional, mayFail := strings.CutPrefix(command, "-"); mayFail {
				command = optional + " || true"
			}
			u.enter(tutorialStep{script: command + "\n"})
		}
	}
	runAll("ExecStartPre")
	main := u.command("/", "env", slices.Concat([]string{"PATH=" + u.path}, strings.Fields(values("ExecStart")[0]))...)
	if err := main.Start(); err != nil {
		u.t.Fatal(err)
	}
	u.t.Cleanup(func() { _ = main.Process.Kill() }) // It fails if stop was called.
	runAll("ExecStartPost")
	return func() {
		u.t.Helper()
		if err := main.Process.Signal(syscall.SIGTERM); err != nil {
			u.t.Fatal(err)
		}
		err := main.Wait()
		if err != nil && !slices.Contains(values("SuccessExitStatus"), fmt.Sprint(main.ProcessState.ExitCode())) {
			u.t.Errorf("the unit fails when it is stopped: %v", err)
		}
	}
}
