package dockerstate

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// addImage puts an image into Docker's own store.
func (s store) addImage(hex, labels string) {
	s.t.Helper()
	dir := filepath.Join(s.root, "../image/overlay2/imagedb/content/sha256")
	if err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(filepath.Join(dir, hex), []byte(`{"config":{"Labels":{`+labels+`}}}`), 0o600)); err != nil {
		s.t.Fatal(err)
	}
}

func TestLabels(t *testing.T) {
	t.Parallel()
	const config = `{"Image":"sha256:aa","Config":{"Labels":{"stellar.io/network":"true","stellar.io/hostname":"db","stellar.io/ip":"","other":"x"}}}`
	ofImage := map[string]string{"stellar.io/hostname": "db"}
	inContainerd := func(string, map[string]string) (map[string]string, error) { return ofImage, nil }
	for _, tt := range []struct {
		name, stored string
		store        ImageStore
		want         map[string]string
	}{
		{"Docker's store", "aa", noImages, ofImage},
		{"containerd's store", "", inContainerd, ofImage},
		{"containerd's, after a switch", "bb", inContainerd, ofImage},
		{"removed", "bb", noImages, nil},
	} {
		s := newStore(t)
		id := s.add("1", config, `{}`)
		if tt.stored != "" {
			s.addImage(tt.stored, `"stellar.io/hostname":"db","other":"x"`)
		}
		c := new(Reader).Read(id, s.mounts(id), tt.store)
		if d := cmp.Diff(map[string]string{"stellar.io/network": "true", "stellar.io/hostname": "db"}, c.Labels); d != "" {
			t.Errorf("%s: labels (-want +got):\n%s", tt.name, d)
		}
		if !cmp.Equal(tt.want, c.ImageLabels) || c.ImageKnown != (tt.want != nil) {
			t.Errorf("%s: the image has %v, known: %t", tt.name, c.ImageLabels, c.ImageKnown)
		}
	}
}

// TestServiceWithManifestDigest checks that Read recognizes a service's container even when Docker and compose record
// different image digests. Docker records the digest of the multi-platform index. Compose 5.4 records the digest of one
// platform's manifest.
func TestServiceWithManifestDigest(t *testing.T) {
	t.Parallel()
	const hash = `"com.docker.compose.config-hash":"1f"`
	for _, tt := range []struct{ name, manifest, stored, imageLabels, want string }{
		{"Docker records the manifest", "sha256:manifest", "index", hash, "db"},
		{"the image has no hash", "", "index", "", "db"},
		{"no image store", "", "", "", "db"},
		{"an image of docker commit", "", "index", hash, ""},
		{"a removed image", "", "other", "", ""},
	} {
		s := newStore(t)
		id := s.add("1", `{"Name":"/my-db","Image":"sha256:index","ImageManifest":{"digest":"`+tt.manifest+`"},"Config":{"Labels":{`+hash+`,
			"com.docker.compose.image":"sha256:manifest","com.docker.compose.project":"shop","com.docker.compose.service":"db"}}}`, `{}`)
		if tt.stored != "" {
			s.addImage(tt.stored, tt.imageLabels)
		}
		if c := new(Reader).Read(id, s.mounts(id), noImages); c.Err != nil || c.Service != tt.want {
			t.Errorf("%s: %+v, want the service %q", tt.name, c, tt.want)
		}
	}
}

func TestRemoved(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	if Removed(filepath.Join(s.root, "gone")) {
		t.Error("a container counts as removed while the data-root is not mounted")
	}
	if id := s.add("1", `{}`, `{}`); Removed(filepath.Join(s.root, id)) || !Removed(filepath.Join(s.root, "gone")) {
		t.Error("want only the container without a directory removed")
	}
}
