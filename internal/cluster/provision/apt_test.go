package provision

import (
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/testx/need"
)

// aptSetup gives the server's private /etc and /var/lib an apt without packages or package lists. Its
// sources are a missing directory and one with the empty package "tool". The package "stellar" is in $tmp.
const aptSetup = `rm -rf /etc/apt /etc/dpkg/dpkg.cfg.d
mkdir -p /etc/apt/apt.conf.d /etc/apt/preferences.d /var/log/apt
cd /var/lib
mkdir -p dpkg/info dpkg/updates apt/lists/partial cache/archives/partial repository source/DEBIAN
touch dpkg/status
echo 'Dir::Cache "/var/lib/cache"; APT::Sandbox::User "root";' >/etc/apt/apt.conf
printf 'deb [trusted=yes] copy:/var/lib/%s ./\n' repository missing >/etc/apt/sources.list
for name in stellar tool; do
	printf 'Package: %s\nVersion: 1\nArchitecture: all\nMaintainer: none\nDescription: none\n' $name >source/DEBIAN/control
	dpkg-deb --build source repository/$name.deb
done
cd repository
mv stellar.deb "$tmp/package.deb"
{ dpkg-deb --field tool.deb; printf 'Filename: ./tool.deb\nSize: %s\nSHA256: %.64s\n' "$(stat -c %s tool.deb)" "$(sha256sum tool.deb)"; } >Packages`

// TestInstallWaitsForAptLocks holds the locks of a real apt, and releases each when its wait is reported.
func TestInstallWaitsForAptLocks(t *testing.T) {
	need.Programs(t, "apt-get", "dpkg-deb")
	m, server := dialServer(t)
	if _, err := m.Run(t.Context(), aptSetup); err != nil {
		t.Fatal(err)
	}
	held := map[string]*os.File{}
	release := func(lock string) {
		path, _, _ := strings.Cut(lock, ". ")
		if err := held[path].Close(); err != nil {
			t.Fatalf("release %s: %v", lock, err)
		}
		delete(held, path)
	}

	for _, path := range []string{"/var/lib/apt/lists/lock", "/var/lib/dpkg/lock-frontend", "/var/lib/dpkg/lock", "/var/lib/cache/archives/lock"} {
		held[path] = lockFile(t, server.Path(path))
	}
	if err := m.InstallPackages(t.Context(), parseFacts(debian), []string{"tool"}, release); err != nil || len(held) > 0 {
		t.Fatalf("install from the distribution: %v; no wait was reported for %v", err, held)
	}
	held["/var/lib/dpkg/lock-frontend"] = lockFile(t, server.Path("/var/lib/dpkg/lock-frontend"))
	if err := m.Install(t.Context(), &Package{format: debFormat}, release); err != nil || len(held) > 0 {
		t.Fatalf("install the package: %v; no wait was reported for %v", err, held)
	}
	if got, err := m.Run(t.Context(), `dpkg-query --show --showformat '${Package} '`); got != "stellar tool " {
		t.Errorf("installed: %q, %v", got, err)
	}
	wantError(t, "an error that is no lock", m.InstallPackages(t.Context(), parseFacts(debian), []string{"unknown"}, release), "Unable to locate")
}

// lockFile locks a file as apt does, until the file is closed.
func lockFile(t *testing.T, path string) *os.File {
	t.Helper()
	file, err := os.Create(path)
	if err == nil {
		err = unix.FcntlFlock(file.Fd(), unix.F_SETLK, &unix.Flock_t{Type: unix.F_WRLCK})
	}
	if err != nil {
		t.Fatal(err)
	}
	return file
}
