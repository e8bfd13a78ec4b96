package dockerapi

import (
	"bufio"
	"cmp"
	"net/http"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"
)

// call is the handler for one GET endpoint. It may return a *statusError only before it has written to the response.
type call func(http.ResponseWriter, *http.Request, *snapshot) error

// route returns the handler for an API path, or nil if the path is not supported. path must not have a version prefix.
func (h *handler) route(path string) call {
	switch path {
	case "/version":
		return h.version
	case "/info":
		return h.info
	case "/events":
		return h.streamEvents
	case "/containers/json":
		return listContainers
	case "/networks", "/networks/":
		return listNetworks
	}
	switch parts := strings.Split(strings.TrimPrefix(path, "/"), "/"); {
	case len(parts) == 3 && parts[0] == "containers" && parts[2] == "json":
		return inspectContainer(parts[1])
	case len(parts) == 3 && parts[0] == "images" && parts[2] == "json":
		return inspectImage(parts[1])
	case len(parts) == 2 && parts[0] == "networks":
		return inspectNetwork(parts[1])
	}
	return nil
}

func (h *handler) version(w http.ResponseWriter, _ *http.Request, _ *snapshot) error {
	v := versionInfo{Version: h.Version, APIVersion: apiVersion, MinAPIVersion: minAPIVersion, Os: runtime.GOOS, Arch: runtime.GOARCH}
	v.Platform.Name = "Stellar discovery"
	return writeJSON(w, v)
}

func (h *handler) info(w http.ResponseWriter, _ *http.Request, s *snapshot) error {
	info := systemInfo{Name: h.Node, ServerVersion: h.Version, OSType: runtime.GOOS, Containers: len(s.containers)}
	info.Swarm.LocalNodeState = "inactive"
	for _, c := range s.containers {
		switch c.State {
		case Running:
			info.ContainersRunning++
		case Paused:
			info.ContainersPaused++
		default:
			info.ContainersStopped++
		}
	}
	return writeJSON(w, info)
}

func listContainers(w http.ResponseWriter, r *http.Request, s *snapshot) error {
	query := r.URL.Query()
	limit, err := strconv.Atoi(cmp.Or(query.Get("limit"), "0"))
	if err != nil {
		return invalid("invalid limit %.20q", query.Get("limit"))
	}
	withStopped := isTrue(query.Get("all")) || limit > 0
	matches, err := compileFilters(query.Get("filters"), func(name, value string) (predicate[*Container], error) {
		withStopped = withStopped || name == "status"
		return s.containerFilter(name, value)
	})
	if err != nil {
		return err
	}
	var selected []*Container
	for _, c := range s.containers {
		hasWantedState := withStopped || c.active()
		if hasWantedState && matches(c) {
			selected = append(selected, c)
		}
	}
	if limit > 0 {
		selected = selected[:min(limit, len(selected))]
	}
	client := connectionOf(r)
	client.hasListed, client.eventCount = true, s.eventCount
	return writeSummaries(w, s.network, selected)
}

// writeSummaries writes the containers as a JSON array. It encodes one container at a time, so that the server does not
// hold the whole encoded list in memory for a slow client.
func writeSummaries(w http.ResponseWriter, n Network, containers []*Container) error {
	out, now := bufio.NewWriterSize(w, 32<<10), time.Now()
	_ = out.WriteByte('[') // Write errors can be ignored here, because out.Flush reports them below.
	for i, c := range containers {
		if i > 0 {
			_ = out.WriteByte(',')
		}
		if err := writeJSON(out, n.summarize(c, now)); err != nil {
			return err
		}
	}
	_, _ = out.WriteString("]\n")
	return out.Flush()
}

// isTrue interprets a boolean parameter as Docker does.
func isTrue(value string) bool {
	return !slices.Contains([]string{"", "0", "no", "false", "none"}, strings.ToLower(value))
}

func inspectContainer(reference string) call {
	return func(w http.ResponseWriter, _ *http.Request, s *snapshot) error {
		c, err := s.find(reference)
		if err != nil {
			return err
		}
		return writeJSON(w, s.network.inspect(c))
	}
}

// inspectImage returns the handler for /images/ID/json. The response's tags are the image names used by the listed
// containers.
//
// Docker's Python SDK sends this request when a program reads a container's `image` attribute. The SDK omits "sha256:"
// from the ID, so that prefix is optional.
func inspectImage(id string) call {
	return func(w http.ResponseWriter, _ *http.Request, s *snapshot) error {
		image := imageDetail{ID: "sha256:" + strings.TrimPrefix(id, "sha256:")}
		for _, c := range s.containers {
			if c.ImageID == image.ID && !slices.Contains(image.RepoTags, c.Image) {
				image.RepoTags = append(image.RepoTags, c.Image)
			}
		}
		if len(image.RepoTags) == 0 {
			return notFound("No such image: %.128s", id)
		}
		return writeJSON(w, image)
	}
}

// listNetworks lists the network once for each of its names, always with the same ID. Stellar's name comes last,
// because a client that indexes the networks by ID keeps the last entry.
func listNetworks(w http.ResponseWriter, r *http.Request, s *snapshot) error {
	matches, err := compileFilters(r.URL.Query().Get("filters"), networkFilter)
	if err != nil {
		return err
	}
	networks := []networkDetail{}
	for _, name := range slices.Concat(s.network.dockerNames, []string{s.network.Name}) {
		named := s.network
		named.Name = name
		if matches(named) {
			networks = append(networks, named.describe(nil))
		}
	}
	return writeJSON(w, networks)
}

func inspectNetwork(reference string) call {
	return func(w http.ResponseWriter, _ *http.Request, s *snapshot) error {
		if !s.network.answersTo(reference) {
			return notFound("network %.128s not found", reference)
		}
		return writeJSON(w, s.network.describe(s.containers))
	}
}
