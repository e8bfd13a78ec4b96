package integration

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

// programImage is busybox with a program of this machine, which it runs.
func programImage(t *testing.T, name string, args ...string) testx.Image {
	t.Helper()
	img := imageWith(t, name, args[0])
	img.Args = args
	return img
}

// imageWith is busybox with programs of this machine and their libraries.
func imageWith(t *testing.T, name string, programs ...string) testx.Image {
	t.Helper()
	need.Programs(t, programs...)
	files := map[string]string{}
	for _, program := range programs {
		path, _ := exec.LookPath(program)                               // need has found it
		libraries, _ := exec.Command("ldd", path, "/bin/true").Output() // the second names the loader, even if the first fails
		files["bin/"+program] = path
		for _, match := range regexp.MustCompile(`(/\S+) \(0x`).FindAllStringSubmatch(string(libraries), -1) {
			library := match[1]
			files["lib/"+filepath.Base(library)] = library
			if strings.Contains(library, "/ld-") {
				files[library[1:]] = library
			}
		}
	}
	img := testx.MustBusybox(t).WithLabels(name, nil)
	for inside, source := range files {
		data, err := os.ReadFile(source)
		if err != nil {
			t.Fatal(err)
		}
		img.Files = append(img.Files, testx.File{Path: inside, Mode: 0o755, Data: data})
	}
	return img
}

// nginxMain is a main configuration of nginx around the mounted file.
const nginxMain = "daemon off; user root; pid /tmp/pid; error_log stderr; events {} http { access_log off; " +
	"client_body_temp_path /tmp; proxy_temp_path /tmp; fastcgi_temp_path /tmp; uwsgi_temp_path /tmp; scgi_temp_path /tmp; include /etc/site.conf; }"
