package dockerstate

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

// store is a fake of Docker's "containers" directory. TestDockerProject in package integration uses a real dockerd.
type store struct {
	t    *testing.T
	root string
}

func newStore(t *testing.T) store { return store{t, filepath.Join(t.TempDir(), "containers")} }

// add writes a container's files, and returns the container's ID. The ID is the given digit, repeated 64 times.
func (s store) add(digit, config, host string) string {
	s.t.Helper()
	id := strings.Repeat(digit, 64)
	dir := filepath.Join(s.root, id)
	if err := errors.Join(os.MkdirAll(dir, 0o700),
		os.WriteFile(filepath.Join(dir, configFile), []byte(config), 0o600), os.WriteFile(filepath.Join(dir, hostConfigFile), []byte(host), 0o600)); err != nil {
		s.t.Fatal(err)
	}
	return id
}

func (s store) mounts(id string) Mounts {
	dir := filepath.Join(s.root, id)
	return Mounts{Hostname: dir + "/hostname", ResolvConf: dir + "/resolv.conf", Hosts: dir + "/hosts"}
}

// noImages is an empty ImageStore. It simulates a Docker that does not keep its images in containerd.
func noImages(string, map[string]string) (map[string]string, error) { return nil, ErrNoImage }

func TestRead(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	web := s.add("1", `{"Name":"/web","Config":{"Domainname":"example.test"},"NetworkSettings":{"Networks":{"bridge":{}}}}`,
		`{"Dns":["192.0.2.53"],"DnsSearch":["office.test"],"DnsOptions":["ndots:2"],"ExtraHosts":["nas:192.0.2.7"]}`)
	lone := s.add("2", `{"Name":"/lone","NetworkSettings":{"Networks":{"none":{}}}}`, `{"Dns":[]}`)
	sidecar := s.add("3", `{"Name":"/sidecar"}`, `{}`)
	for _, tt := range []struct {
		name, id string
		mounts   Mounts
		want     *Container
	}{
		{"default bridge", web, s.mounts(web), &Container{
			ID: web, ResolvConf: true, Hosts: true, Name: "web", Domainname: "example.test", Networked: true, OnDefaultBridge: true,
			Servers: []string{"192.0.2.53"}, Search: []string{"office.test"}, Options: []string{"ndots:2"}, ExtraHosts: []string{"nas:192.0.2.7"},
		}},
		{"the user's mounts", lone, Mounts{s.mounts(lone).Hostname, "/etc/resolv.conf", "/etc/hosts"}, &Container{ID: lone, Name: "lone", Servers: []string{}}},
		{"another's network", sidecar, s.mounts(web), &Container{ID: sidecar, NetworkOf: web, ResolvConf: true, Hosts: true, Name: "sidecar"}},
		{"nerdctl", web, Mounts{ResolvConf: "/var/lib/nerdctl/1935db59/containers/default/" + web + "/resolv.conf"}, nil},
		{"no mounts", web, Mounts{}, nil},
	} {
		if tt.want != nil {
			tt.want.Dir = filepath.Join(s.root, tt.id)
		}
		if d := cmp.Diff(tt.want, new(Reader).Read(tt.id, tt.mounts, noImages), cmpopts.IgnoreFields(Container{}, "Revision")); d != "" {
			t.Errorf("%s (-want +got):\n%s", tt.name, d)
		}
	}
}

func TestUnreadable(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	missing, broken := strings.Repeat("1", 64), s.add("2", `{"Name":"/web"}`, `{"Dns":`)
	if c := new(Reader).Read(missing, s.mounts(missing), noImages); !errors.Is(c.Err, fs.ErrNotExist) {
		t.Errorf("missing files: %+v", c)
	}
	if c := new(Reader).Read(broken, s.mounts(broken), noImages); c.Err == nil || c.Name != "" {
		t.Errorf("a broken file: %+v", c)
	}
}

func TestImageChoosesNoService(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ name, container, labels, want string }{
		{"compose, with container_name", "busy", `"com.docker.compose.image":"sha256:aa"`, "shop/db"},
		{"compose, by its name", "shop-db-2", `"com.docker.compose.container-number":"2"`, "shop/db"},
		{"compose run", "shop-db-run-1f", `"com.docker.compose.image":"sha256:aa","com.docker.compose.oneoff":"True"`, "shop/"},
		{"a job of dockerd", "backup.1", `"com.docker.compose.config-hash":"1","com.docker.compose.oneoff":"False","com.docker.job.id":"7"`, "shop/"},
		{"a job's dependency", "shop-db-1", `"com.docker.compose.container-number":"1","com.docker.compose.job":"db"`, "shop/"},
		{"an image of compose build", "stray", `"com.docker.compose.version":"2.26.1"`, "/"},
		{"an image of docker commit", "stray", `"com.docker.compose.image":"sha256:bb","com.docker.compose.container-number":"1"`, "/"},
	} {
		s := newStore(t)
		id := s.add("1", fmt.Sprintf(`{"Name":"/%s","Image":"sha256:aa","Config":{"Labels":{%s,
			"com.docker.compose.project":"shop","com.docker.compose.service":"db"}}}`, tt.container, tt.labels), `{}`)
		if c := new(Reader).Read(id, s.mounts(id), noImages); c.Err != nil || c.Project+"/"+c.Service != tt.want {
			t.Errorf("%s: %+v, want %s", tt.name, c, tt.want)
		}
	}
}

func TestPeerNames(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	on := func(name, networks string) string {
		return fmt.Sprintf(`{"Name":"/%s","NetworkSettings":{"Networks":{%s}}}`, name, networks)
	}
	app := s.add("1", on("app", `"front":{},"back":{},"bridge":{}`), `{}`)
	s.add("2", on("shop-db-1", `"back":{"Aliases":["shop-db-1","DB"]},"other":{"Aliases":["hidden"]}`), `{}`)
	s.add("3", on("plain", `"bridge":{}`), `{}`)
	s.add("4", `{"Name":`, `{}`)
	var r Reader
	expect := func(want ...string) {
		t.Helper()
		if d := cmp.Diff(want, r.Read(app, s.mounts(app), noImages).PeerNames); d != "" {
			t.Errorf("(-want +got):\n%s", d)
		}
	}
	expect("app", "db", "shop-db-1")
	s.add("3", on("plain", `"bridge":{},"front":{}`), `{}`)
	if err := os.RemoveAll(filepath.Join(s.root, strings.Repeat("2", 64))); err != nil {
		t.Fatal(err)
	}
	expect("app", "plain")
}

// TestRevision checks which edits of Docker's files produce a new revision. A change of name, network or port does. A
// health check does not.
func TestRevision(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	app := s.add("1", `{"Name":"/app","NetworkSettings":{"Networks":{"back":{"EndpointID":"a"}}}}`, `{}`)
	var r Reader
	for _, tt := range []struct {
		name, digit, config string
		changes             bool
	}{
		{"a health check", "1", `{"Name":"/app","State":{"Health":{}},"NetworkSettings":{"Networks":{"back":{"EndpointID":"a"}}}}`, false},
		{"another link", "1", `{"Name":"/app","NetworkSettings":{"Networks":{"back":{"EndpointID":"b"}}}}`, true},
		{"a port", "1", `{"Name":"/app","NetworkSettings":{"Networks":{"back":{"EndpointID":"b"}},"Ports":{"80/tcp":[{"HostPort":"80"}]}}}`, true},
		{"a new peer", "2", `{"Name":"/db","NetworkSettings":{"Networks":{"back":{}}}}`, true},
		{"a renamed peer", "2", `{"Name":"/store","NetworkSettings":{"Networks":{"back":{}}}}`, true},
		{"an unreadable peer", "2", `{"Name":`, true},
	} {
		before := r.Read(app, s.mounts(app), noImages).Revision
		s.add(tt.digit, tt.config, `{}`)
		if now := r.Revision(); before == 0 || (now != before) != tt.changes {
			t.Errorf("%s: revision %d became %d", tt.name, before, now)
		}
	}
	labelled := s.add("3", `{"Name":"/web","Image":"sha256:aa","Config":{"Labels":{"stellar.io/network":"true"}}}`, `{}`)
	if c := r.Read(labelled, s.mounts(labelled), noImages); c.ImageKnown || c.Revision != 0 {
		t.Errorf("a container whose image is unknown has a revision: %+v", c)
	}
}
