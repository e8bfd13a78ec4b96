package agent

import (
	"fmt"
	"testing"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/internal/enginestate/dockerstate"
)

func TestNameservers(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name    string
		docker  *dockerstate.Container
		sources []string
		want    string
	}{
		{"two Docker networks", &dockerstate.Container{ResolvConf: true}, []string{sourceDocker, sourceDocker}, "[127.0.0.11]"},
		{"with dns", &dockerstate.Container{ResolvConf: true, Servers: []string{"10.64.0.1"}}, []string{sourceDocker}, "[127.0.0.11 10.64.0.1]"},
		{"the user's resolv.conf", &dockerstate.Container{}, []string{sourceDocker}, "[]"},
		{"also a label", &dockerstate.Container{ResolvConf: true}, []string{sourceDocker, "label"}, "[]"},
		{"not Docker's", nil, []string{"label"}, "[]"},
	} {
		c := &container{choice: choice{Docker: tt.docker}}
		if tt.docker != nil {
			c.dockerLinks = []DockerLink{{Connected: true}}
		}
		for _, source := range tt.sources {
			c.shared.records = append(c.shared.records, &record{config: &labels.Wish{Source: source}})
		}
		c.shared.more = len(tt.sources) - 1
		if got := fmt.Sprint(c.nameservers()); got != tt.want {
			t.Errorf("%s: %s, want %s", tt.name, got, tt.want)
		}
	}
}
