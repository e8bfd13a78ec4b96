package events

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// TestDockerRecord makes a record as dockerd does. TestDockerProject in package integration has the real one.
func TestDockerRecord(t *testing.T) {
	t.Parallel()
	ctrd := testx.StartContainerd(t, testx.Options{Images: []testx.Image{testx.MustBusybox(t)}})
	must(t, ctrd.Import("moby", testx.MustBusybox(t)))
	id := strings.Repeat("ab", 32)
	dir := filepath.Join(t.TempDir(), "containers", id)
	must(t, os.MkdirAll(dir, 0o700))
	for name, text := range map[string]string{
		"hostname": "", "hostconfig.json": "{}", "config.v2.json": `{"Name":"/web","NetworkSettings":{"Networks":{"bridge":{}}}}`,
	} {
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	labels := map[string]string{dockerBundle: "/run/docker/containerd/" + id}
	mount := []string{"--mount", "type=bind,options=rbind:ro,dst=/etc/hostname,src=" + filepath.Join(dir, "hostname")}
	must(t, ctrd.Run(testx.Run{Namespace: "moby", ID: id, Labels: labels, Flags: mount}))
	must(t, ctrd.Run(testx.Run{ID: "imitation", Labels: labels}))

	c, _ := watch(t, patient(ctrd.Address)) // which ignores moby
	all, err := c.DockerContainers(t.Context())
	must(t, err)
	if len(all) != 1 || all[0].Docker == nil || all[0].Docker.Name != "web" || !all[0].CNI {
		t.Errorf("Docker's containers: %+v", all)
	}
	listing, err := c.list(t.Context(), c.dials.Load())
	must(t, err)
	if listing.DockerRevision == 0 || listing.DockerRevision != all[0].Docker.Revision {
		t.Errorf("the listing has revision %d, and the container %d", listing.DockerRevision, all[0].Docker.Revision)
	}
	got, err := c.LookRecord(t.Context(), Key{"default", "imitation"})
	must(t, err)
	if got.Docker != nil || got.CNI {
		t.Errorf("the label alone: %+v", got)
	}
}
