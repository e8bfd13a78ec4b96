package labels

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/enginestate/nerdctlstate"
	"stellar.io/stellar/ipam"
)

// TestPublished: the label's ports and those of nerdctl's -p under --net none.
func TestPublished(t *testing.T) {
	t.Parallel()
	file := func(text string) string {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, nerdctlstate.NetworkFile), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return dir
	}
	dir := file(`{"portMappings":[{"HostPort":8080,"ContainerPort":80,"Protocol":"tcp","HostIP":"0.0.0.0"},{"HostPort":53,"ContainerPort":53,"Protocol":"udp","HostIP":"127.0.0.1"}]}`)
	pipe := t.TempDir()
	if err := syscall.Mkfifo(filepath.Join(pipe, nerdctlstate.NetworkFile), 0o600); err != nil {
		t.Fatal(err)
	}
	type m = map[string]string
	const none = `["none"]`
	for name, tt := range map[string]struct {
		labels m
		want   string
		reason string // how it begins
	}{
		"the label":               {m{Publish: "8080:80, 53:53/udp"}, "8080:80/tcp,53:53/udp", ""},
		"a bad label":             {m{Publish: "80:"}, "", "stellar.io/publish: 80:: the container port is missing: type 80:80"},
		"a reported port":         {m{nerdctlstate.Networks: none, Publish: "80", nerdctlstate.StateDir: file(`{"portMappings":[{"hostPort":61000,"containerPort":80,"stellarReported":true}]}`)}, "80/tcp", ""},
		"exposed ports":           {m{nerdctlstate.Networks: none, nerdctlstate.StateDir: dir, PublishAll: "true", nerdctlstate.ExposedPorts: `{"80/tcp":{},"80/udp":{},"90-91":{},"9/sctp":{}}`}, "8080:80/tcp,90/tcp,91/tcp,80/udp,127.0.0.1:53:53/udp", ""},
		"exposed, not asked for":  {m{nerdctlstate.Networks: none, nerdctlstate.ExposedPorts: `{"80/tcp":{}}`}, "", ""},
		"none exposed":            {m{nerdctlstate.Networks: none, PublishAll: "true"}, "", ""},
		"an exposed host port":    {m{nerdctlstate.Networks: none, PublishAll: "true", nerdctlstate.ExposedPorts: `{"443:80/tcp":{}}`}, "", `exposed port "443:80/tcp" cannot`},
		"exposed without nerdctl": {m{PublishAll: "true"}, "", "stellar.io/publish-all needs nerdctl"},
		"as long as it may be":    {m{Publish: "8080:80" + strings.Repeat(",8080:80", 511)}, "8080:80/tcp", ""},
		"too long":                {m{Publish: "8080:80" + strings.Repeat(",8080:80", 512)}, "", "stellar.io/publish is longer than 4096 bytes"},
		"nerdctl's file":          {m{nerdctlstate.Networks: none, nerdctlstate.StateDir: dir}, "8080:80/tcp,127.0.0.1:53:53/udp", ""},
		"nerdctl's label":         {m{nerdctlstate.Networks: none, nerdctlstate.Ports: `[{"HostPort":1,"ContainerPort":2}]`}, "1:2/tcp", ""},
		"both agree":              {m{nerdctlstate.Networks: none, nerdctlstate.StateDir: dir, Publish: "8080:80,81:81"}, "81:81/tcp,8080:80/tcp,127.0.0.1:53:53/udp", ""},
		"they disagree":           {m{nerdctlstate.Networks: none, nerdctlstate.StateDir: dir, Publish: "8080:81"}, "", "8080:80/tcp and 8080:81/tcp use the same host port"},
		"a port that nobody gets": {m{nerdctlstate.Networks: none, nerdctlstate.Ports: `[{"HostPort":22,"ContainerPort":22}]`}, "", "-p 22:22: host port 22 is reserved for SSH"},
		"nerdctl publishes":       {m{nerdctlstate.Networks: `["bridge"]`, nerdctlstate.StateDir: dir}, "", ""},
		"no file":                 {m{nerdctlstate.Networks: none, nerdctlstate.StateDir: "/nonexistent"}, "", ""},
		"a pipe":                  {m{nerdctlstate.Networks: none, nerdctlstate.StateDir: pipe}, "", "the ports of nerdctl's -p cannot be read"},
		"half a file":             {m{nerdctlstate.Networks: none, nerdctlstate.StateDir: file(`{"portMappings":[{"Ho`)}, "", "the ports of nerdctl's -p cannot be read"},
		"something else":          {m{nerdctlstate.Networks: none, nerdctlstate.Ports: "x"}, "", "the ports of nerdctl's -p cannot be read"},
	} {
		tt.labels[Network] = "true"
		got, reason := "", ""
		w, err := Parse(&events.Container{Labels: tt.labels}, Trust{}, []string{ipam.DefaultNetwork})
		if err != nil {
			reason = err.Error()
		} else {
			got = publish.Text(w.Publish)
		}
		if got != tt.want || !strings.HasPrefix(reason, tt.reason) || tt.reason == "" && reason != "" {
			t.Errorf("%s: %q, %q; want %q, %q", name, got, reason, tt.want, tt.reason)
		}
	}
}
