package provision

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/config"
)

// debian is what inspect.sh prints on a machine that is ready for Stellar. Later lines win.
const debian = "os=Linux\nmachine=x86_64\nkernel=6.1.0-18-amd64\nhostname=web\nsystemd=yes\napt-get=yes\ncontainerd=1.6.20~ds1\n"

// wantError checks that err has the text want, or is nil for "".
func wantError(t *testing.T, name string, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		t.Errorf("%s: %v, want %q", name, err, want)
	}
}

func TestCheckRequirements(t *testing.T) {
	t.Parallel()
	for change, want := range map[string]string{
		"":                                 "",
		"kernel=5.10.0\ncontainerd=v2.0.1": "",
		"containerd=unknown":               "",
		"systemd=\nopenrc=yes":             "",
		"os=FreeBSD":                       "runs FreeBSD",
		"kernel=5.4.0-150-generic":         "Linux 5.4.0-150-generic is older than 5.10",
		"containerd=v1.4.13":               "containerd v1.4.13 is older than 1.6",
		"containerd=":                      "", // apt can install it
		"systemd=\ncontainerd=\napt-get=":  "neither systemd nor OpenRC is running; containerd is not installed",
	} {
		wantError(t, change, parseFacts(debian+change).CheckRequirements(), want)
	}
}

func TestNeedsInstall(t *testing.T) {
	t.Parallel()
	local := Installation{Root: "/", Release: "2.0.0", Arch: "amd64"}
	for _, tt := range []struct {
		name  string
		facts Facts
		local Installation
		want  bool
		err   string
	}{
		{"none", Facts{Arch: "amd64"}, local, true, ""},
		{"none, other architecture", Facts{Arch: "arm64"}, local, false, "wrong architecture"},
		{"none, nothing to copy", Facts{Arch: "amd64"}, Installation{}, false, "not part of an installation"},
		{"same", Facts{Arch: "amd64", Version: "v2", Release: "2.0.0", Archive: true, Running: true}, local, false, ""},
		{"same, interrupted", Facts{Arch: "amd64", Version: "v2", Release: "2.0.0", Archive: true}, local, true, ""},
		{"older", Facts{Arch: "amd64", Version: "v1", Archive: true, Running: true}, local, true, ""},
		{"older, other architecture", Facts{Arch: "arm64", Version: "v1", Archive: true}, local, false, ""},
		{"older package", Facts{Arch: "amd64", Version: "v1", Running: true}, local, false, ""},
		{"older member", Facts{Arch: "amd64", Version: "v1", Archive: true, Cluster: "c"}, local, false, ""},
		{"newer", Facts{Arch: "amd64", Version: "v3", Archive: true, Newer: true}, local, false, ""},
	} {
		got, err := tt.facts.NeedsInstall(tt.local)
		wantError(t, tt.name, err, tt.err)
		if got != tt.want {
			t.Errorf("%s: %t, want %t", tt.name, got, tt.want)
		}
	}
}

func TestCheckName(t *testing.T) {
	t.Parallel()
	nodes := []api.Node{{Name: "web", ID: "1"}, {Name: "old", ID: "2", Status: api.NodeRemoved}}
	for _, tt := range []struct {
		test                string
		facts               Facts
		name, replace, want string
	}{
		{"free", Facts{Name: "db"}, "", "", ""},
		{"of a removed node", Facts{Name: "old"}, "", "", ""},
		{"taken", Facts{Name: "web"}, "", "", "already has a node named web"},
		{"taken by --name", Facts{Name: "db", NodeID: "3", Running: true}, "web", "", "already has a node named web"},
		{"avoided by --name", Facts{Name: "web"}, "web2", "", ""},
		{"replaced", Facts{Name: "web"}, "", "web", ""},
		{"admitted, then interrupted", Facts{Name: "web", NodeID: "1"}, "", "", ""},
		{"member renamed", Facts{Name: "web", Cluster: "c"}, "web2", "", "cannot be renamed"},
	} {
		wantError(t, tt.test, tt.facts.CheckName(tt.name, tt.replace, "c", nodes), tt.want)
	}
}

// TestPack: the copy has the default configuration, and tolerates only missing documentation.
func TestPack(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	files := map[string]string{programFile: "program", configFile: `advertise = "mine"`, releaseFile: "1.0.0 arm64\n"}
	files[manifestFile] = strings.Join([]string{configFile, programFile, "usr/share/man/gone", manifestFile, releaseFile}, "\n")
	for name, text := range files {
		path := filepath.Join(root, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	if in := FindInstallation(root + "/bin/stellar"); in != (Installation{}) {
		t.Errorf("a program in a checkout belongs to %+v", in)
	}
	in := FindInstallation(filepath.Join(root, programFile))
	p, err := in.Pack()
	if err != nil || in.Arch != "arm64" {
		t.Fatalf("%+v: %v", in, err)
	}
	files[configFile] = config.DefaultFile()
	if diff := cmp.Diff(files, unpack(t, p.data)); diff != "" {
		t.Errorf("the archive (-want +got):\n%s", diff)
	}
	if err := os.Remove(filepath.Join(root, programFile)); err != nil {
		t.Fatal(err)
	}
	_, err = in.Pack()
	wantError(t, "without the program", err, programFile)
}

func unpack(t *testing.T, data []byte) map[string]string {
	t.Helper()
	zipped, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]string{}
	for archive := tar.NewReader(zipped); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return files
		}
		text, readErr := io.ReadAll(archive)
		if err := errors.Join(err, readErr); err != nil {
			t.Fatal(err)
		}
		files[strings.TrimPrefix(header.Name, "stellar/")] = string(text)
	}
}

func TestMissingPackages(t *testing.T) {
	t.Parallel()
	for change, want := range map[string]string{
		"nft=yes": "", "": "nftables", "containerd=": "containerd nftables", "containerd=\napt-get=": "", "containerd=\napt-get=\ndnf=yes\nnft=yes": "containerd",
	} {
		if got := strings.Join(parseFacts(debian+change).MissingPackages(), " "); got != want {
			t.Errorf("%q: %q, want %q", change, got, want)
		}
	}
}
