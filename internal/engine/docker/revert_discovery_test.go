package docker

import (
	"encoding/json"
	"fmt"
	"testing"
)

func TestMountsSocket(t *testing.T) {
	const socket = "/run/stellar/discovery/public/docker.sock"
	for _, tt := range []struct {
		source, config string
		want           bool
	}{
		{socket, "", true},
		{"/run/stellar/discovery/public/", "", true},
		{"/var/run/stellar/discovery", "", true},
		{"/run/stellar", "", true},
		{"/run/stellar/discovery/pub", "", false},
		{"/run/stellar/stellar.sock", "", false},
		{"/var/run/docker.sock", "", false},
		{"/run", `"Env": ["DOCKER_HOST=unix:///host/docker.sock"]`, false},
		{"/", "", false},
		{"/var/run", `"Env": ["DOCKER_HOST=unix:///host/stellar/discovery/public/docker.sock"]`, true},
		{"/", `"Cmd": ["--providers.docker.endpoint=unix:///host/run/stellar/discovery/public/docker.sock"]`, true},
		{"/srv", `"Env": ["DOCKER_HOST=unix:///run/stellar/discovery/public/docker.sock"]`, false},
	} {
		var c container
		text := fmt.Appendf(nil, `{"Mounts": [{"Source": %q, "Destination": "/host"}], "Config": {%s}}`, tt.source, tt.config)
		if err := json.Unmarshal(text, &c); err != nil {
			t.Fatal(err)
		}
		if got := c.mountsSocket(socket); got != tt.want {
			t.Errorf("%s: got %t, want %t", text, got, tt.want)
		}
	}
}
