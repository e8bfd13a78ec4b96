package dockernet

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"stellar.io/stellar/internal/enginestate/dockerstate"
)

const (
	readTimeout = 30 * time.Second
	// stepTimeout is long, because stopping a container can take the container's whole grace period.
	stepTimeout = 15 * time.Minute
)

// daemon wraps the Docker API calls that this package needs.
type daemon struct{ *dockerstate.API }

// observe lists the networks and the containers.
func (d daemon) observe(ctx context.Context) (host, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	var networks []network
	var containers []dockerstate.Listed
	if err := d.Get(ctx, "/networks", "", &networks); err != nil {
		return host{}, err
	}
	if err := d.Get(ctx, "/containers/json?all=1", "", &containers); err != nil {
		return host{}, err
	}
	h := host{networks: map[string]network{}}
	for _, n := range networks {
		h.networks[n.Name] = n
	}
	for _, listed := range containers {
		if listed.State == "removing" || listed.State == "dead" {
			continue
		}
		c := container{
			id: listed.ID, name: listed.Name(), labels: listed.Labels, networkMode: string(listed.HostConfig.NetworkMode), endpoints: map[string]endpoint{},
			running: listed.State != "created" && listed.State != "exited", paused: listed.State == "paused",
			healthPending: strings.HasSuffix(listed.Status, "starting)"),
		}
		for key, e := range listed.NetworkSettings.Networks {
			c.endpoints[key] = endpoint{networkID: e.NetworkID}
		}
		h.containers = append(h.containers, c)
	}
	slices.SortFunc(h.containers, func(a, b container) int { return cmp.Compare(a.name, b.name) })
	return h, nil
}

func (d daemon) readInfo(ctx context.Context, h *host) error {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	return d.Get(ctx, "/info", "", &h.info)
}

// assignedFields are the fields of an endpoint that Docker assigns at each start.
var assignedFields = strings.Fields("NetworkID EndpointID Gateway IPAddress IPPrefixLen IPv6Gateway GlobalIPv6Address GlobalIPv6PrefixLen MacAddress DNSNames")

// inspect completes h with details that are missing from Docker's list responses. It makes one API call per container.
// Call readInfo first.
func (d daemon) inspect(ctx context.Context, h *host) error {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	var existing []container
	for _, c := range h.containers {
		switch err := d.inspectContainer(ctx, h.info.DockerRootDir, &c); {
		case statusOf(err) == http.StatusNotFound:
			continue
		case statusOf(err) != 0: // A damaged container must not prevent the conversion of other networks.
			c.unreadable = err
		case err != nil:
			return err
		}
		existing = append(existing, c)
	}
	h.containers = existing
	return nil
}

func (d daemon) inspectContainer(ctx context.Context, dataRoot string, c *container) error {
	var inspected struct {
		HostConfig struct {
			AutoRemove       bool
			PidMode, IpcMode string
		}
		NetworkSettings struct{ Networks map[string]endpointSettings }
	}
	if err := d.Get(ctx, "/containers/"+c.id+"/json", "", &inspected); err != nil {
		return err
	}
	c.autoRemove, c.otherModes = inspected.HostConfig.AutoRemove, []string{inspected.HostConfig.PidMode, inspected.HostConfig.IpcMode}
	var macs map[string]string
	macs, c.unreadable = dockerstate.FixedMACs(dataRoot, c.id)
	for key, settings := range inspected.NetworkSettings.Networks {
		var ipam struct{ IPv4Address netip.Addr }
		// Unmarshal fails if IPAMConfig is absent. That is safe to ignore: the endpoint then has no fixed address.
		_ = json.Unmarshal(settings["IPAMConfig"], &ipam)
		c.endpoints[key] = endpoint{
			networkID: c.endpoints[key].networkID, settings: without(settings, assignedFields...),
			fixedAddress: ipam.IPv4Address, fixedMAC: macs[key],
		}
	}
	return nil
}

// perform executes one conversion step through Docker's API.
func (d daemon) perform(ctx context.Context, s step) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	switch s.action {
	case create:
		return d.Send(ctx, http.MethodPost, "/networks/create", creationOf(s.network))
	case remove:
		return d.Send(ctx, http.MethodDelete, "/networks/"+s.network.ID, nil)
	case connect, disconnect:
		request := struct {
			Container      string
			EndpointConfig endpointSettings `json:",omitempty"`
		}{s.member.ID, s.member.Endpoints[s.network.Name]}
		return d.Send(ctx, http.MethodPost, "/networks/"+url.PathEscape(s.network.Name)+"/"+string(s.action), request)
	}
	err := d.Send(ctx, http.MethodPost, "/containers/"+s.member.ID+"/"+string(s.action), nil)
	if statusOf(err) == http.StatusNotModified { // The container is in that state already.
		return nil
	}
	return err
}

// creationOf returns the request body for creating n through Docker's API. The body is a copy of n, adjusted for two
// quirks of dockerd.
func creationOf(n network) network {
	n.IPAM.Driver = cmp.Or(n.IPAM.Driver, "default") // dockerd logs an error if the driver name is empty.
	// dockerd drops the driver option enable_ipv4 if the request also sets the EnableIPv4 field. Omit the field to keep
	// the option. The same applies to IPv6.
	if n.Options[ipv4Option] == "true" {
		n.EnableIPv4 = nil
	}
	if n.Options[ipv6Option] == "false" && !n.hasIPv6() {
		n.EnableIPv6 = nil
	}
	return n
}

// statusOf returns the HTTP status with which dockerd has rejected a call, or 0 if the error did not come from dockerd.
func statusOf(err error) int {
	if rejected, ok := errors.AsType[*dockerstate.StatusError](err); ok {
		return rejected.Status
	}
	return 0
}
