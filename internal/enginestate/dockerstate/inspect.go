package dockerstate

import (
	"cmp"
	"context"
	"net/url"
	"time"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/base/workload"
)

// Inspected holds the fields of dockerd's description of a container that Stellar uses. `docker inspect` prints the same
// description.
type Inspected struct {
	ID    string
	Name  string // with a leading slash
	State struct {
		Running   bool
		Pid       int
		StartedAt time.Time
		Error     string // why the last start failed
	}
	Config struct {
		Hostname string
		Labels   map[string]string
		Env, Cmd []string
	}
	HostConfig struct {
		NetworkMode  workload.NetworkMode
		DNS          []string
		PortBindings portBindings
	}
	Mounts          []Mount
	NetworkSettings struct{ Networks map[string]Attachment } // by Docker's name of the network
}

// Mount is a volume, a bind mount or a tmpfs of a container.
type Mount struct {
	Type                string
	Name                string // set only for a volume
	Source, Destination string
	RW                  bool
}

func (m Mount) keepsData() bool {
	return m.Type != "tmpfs" && workload.KeepsData(workload.Mount{Source: cmp.Or(m.Name, m.Source), Target: m.Destination, ReadOnly: !m.RW})
}

// RequestedPorts returns the ports that the user has published at a fixed port of the host.
func (c Inspected) RequestedPorts() []publish.Port { return c.HostConfig.PortBindings.ports() }

// Inspect returns dockerd's description of a container, or the zero value with an error. It blocks while the container
// is starting.
func (a *API) Inspect(ctx context.Context, id string) (Inspected, error) {
	var c Inspected
	if err := a.Get(ctx, "/containers/"+url.PathEscape(id)+"/json", "", &c); err != nil {
		return Inspected{}, err
	}
	return c, nil
}
